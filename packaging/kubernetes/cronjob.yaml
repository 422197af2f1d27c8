# cronjob.yaml - a CronJob that succeeds once each night, in however many clusters it is started.
#
# `concurrencyPolicy: Forbid` alone does not promise that. It looks at the Jobs of this one CronJob,
# so a second cluster does not count. And when a node stops answering, and its pod is deleted by
# force, Kubernetes starts the next one, although the first may still run. vlock on that node stops
# its job before the lock can pass to another.
#
#     kubectl create secret generic vlock --from-file=password --from-file=ca.crt
#     kubectl apply -f cronjob.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "0 2 * * *"
  # Kubernetes tells the container neither its schedule nor its zone, so --once below repeats both.
  # For a zone other than UTC, the job's image needs the package tzdata.
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # After this time Kubernetes stops the job: vlock passes SIGTERM on, then releases the lock.
      # But Kubernetes sends the image's stop signal, which is SIGQUIT for php:fpm and SIGWINCH for
      # php:apache. On such a base, build the job's image with the line `STOPSIGNAL SIGTERM`.
      activeDeadlineSeconds: 3600
      # No retries: a pod that is killed, as for lack of memory, leaves its lock held for up to a
      # minute. Under -n -E 0, the next pod would take that lock for a job that runs elsewhere, and
      # report a success without the work. To allow retries, replace the job's command below with
      # this one, which waits for the lock, and then runs the job unless it has succeeded elsewhere:
      #
      #     command: [/vlock/vlock, run, --once, "CRON_TZ=Etc/UTC 0 2 * * *", report, --, send-report]
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          # The files of a Secret belong to root. This gives them to a group that each container of
          # the pod is in, whatever user its image runs as. Any number will do.
          securityContext:
            fsGroup: 65534
          initContainers:
            # Brings the static vlock, which runs in every image, from the image of packaging/docker.
            - name: vlock
              image: registry.example/vlock
              command: [cp, /usr/bin/vlock, /vlock]
              volumeMounts:
                - {name: vlock, mountPath: /vlock}
          containers:
            - name: report
              image: registry.example/report
              # -n -E 0: if the job runs or ran elsewhere, this pod succeeds and does nothing.
              command: [/vlock/vlock, run, -n, -E, "0", --once, "CRON_TZ=Etc/UTC 0 2 * * *", report, --, send-report]
              env:
                - {name: VLOCK_URL, value: "valkeys://locks.example"}
                - {name: VLOCK_CACERT, value: /etc/vlock/ca.crt}
                - {name: VLOCK_PASSWORD_FILE, value: /etc/vlock/password}
              volumeMounts:
                - {name: vlock, mountPath: /vlock}
                - {name: login, mountPath: /etc/vlock, readOnly: true}
          volumes:
            - name: vlock
              emptyDir: {}
            - name: login
              secret: {secretName: vlock, defaultMode: 0440}
