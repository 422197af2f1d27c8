# .gitlab-ci.yml - a GitLab matrix with one lock for each environment.
#
# The matrix expressions under `needs` require GitLab 18.6. With an older GitLab, write the three
# jobs once for each environment.
#
# To deploy staging before production, also write them for each environment, and let production's
# `lock` need staging's `deploy`. Do not let it need `unlock`, which also runs after a failure.
include:
  - local: vlock.yml

variables:
  VLOCK_URL: valkeys://locks.example
  VLOCK_USER: vlock
  VLOCK_PREFIX: "shop:"
  VLOCK_TTL: 1h

.environments:
  stage: deploy
  parallel:
    matrix:
      - TARGET: [staging, production]
  variables:
    VLOCK_NAME: $TARGET

lock:
  extends: [.vlock-acquire, .environments]
deploy:
  extends: [.vlock-check, .environments]
  needs:
    - job: lock
      parallel: {matrix: [{TARGET: ['$[[ matrix.TARGET ]]']}]}
  script:
    - vlock run -w 4m --owned "$VLOCK_NAME" -- make deploy TARGET=$TARGET
unlock:
  extends: [.vlock-release, .environments]
  needs:
    - job: deploy
      parallel: {matrix: [{TARGET: ['$[[ matrix.TARGET ]]']}]}
