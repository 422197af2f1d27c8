#!/usr/bin/env bats
# What scripts/losses.lua decides for a waiter that comes back, in each order of the faults. The verdicts are
# those of "The server restarts" in vlock-guarantees(7), and of "Restarts" in vlock-protocol(7).
# also on: redis
# bats file_tags=quick,once
#
# A row has events, which tools/losses.py plays from left to right, and the verdict on the last request. There is
# a verdict for each kind of the holder H, or `-` where the row does not apply:
#   vlock         an exclusive lock, which has a fence
#   foreign       a key without a fence, as redis-py sets it
#   share         one of two slots. P has had the other from the start, for 5 hours. All clients want a slot
#
# Events:
#   H             H gets the lock for 2 hours
#   release       H releases it; E-release and so on for the other holders
#   extend        H makes its lease 3 hours, as a renewal does, too; `shorten` makes it 1 hour
#   E, X          an earlier or a later vlock gets the lock for 1 hour; F is a foreign client, and R a reader
#   W, V          this waiter connects, asks for 4 hours, reads the answer, and loses its connection
#   lost-reply    the same for W, but the answer is lost, so its next request is a copy
#   restart       the server restarts with all its data
#   failover      another server takes over with all the data
#   lost-grant    another server takes over with the data from before H, or with none if the row has no H
#   lost-extend   the same from before the extend; lost-release from before the first release
#   expire        the lease that the server has for H runs out
#   later         the pause runs out
#
# Verdicts:
#   granted       the waiter has the lock
#   short         a pause of at most 2 seconds, for the order of the waiters
#   grace 2h      a grace period of that length
#   held 2h       no pause; the lease, or the first of the shares, ends in that time
#
# After every request of a row, the waiter must also be kept out for as long as a holder relies on a lease that
# the waiter has heard of. UNSAFE marks the cases in which it is not. A new row must not need that mark.

load ../lib/helpers
load ../lib/queues

table() {
    cat <<'TABLE'
# events                                            | vlock           | foreign        | share

# Every order of the four faults. The tool checks that none is missing.
H W restart failover lost-reply lost-grant W        | grace 2h        | grace 2h       | grace 5h
H W restart failover lost-grant lost-reply W        | grace 2h        | grace 2h       | grace 5h
H W restart lost-reply failover lost-grant W        | grace 2h        | grace 2h       | grace 5h
H W restart lost-reply lost-grant failover W        | grace 2h        | grace 2h       | grace 5h
H W restart lost-grant failover lost-reply W        | grace 2h        | grace 2h       | grace 5h
H W restart lost-grant lost-reply failover W        | grace 2h        | grace 2h       | grace 5h
H W failover restart lost-reply lost-grant W        | grace 2h        | grace 2h       | grace 5h
H W failover restart lost-grant lost-reply W        | grace 2h        | grace 2h       | grace 5h
H W failover lost-reply restart lost-grant W        | grace 2h        | grace 2h       | grace 5h
H W failover lost-reply lost-grant restart W        | grace 2h        | grace 2h       | grace 5h
H W failover lost-grant restart lost-reply W        | grace 2h        | grace 2h       | grace 5h
H W failover lost-grant lost-reply restart W        | grace 2h        | grace 2h       | grace 5h
H W lost-reply restart failover lost-grant W        | grace 2h        | grace 2h       | grace 5h
H W lost-reply restart lost-grant failover W        | grace 2h        | grace 2h       | grace 5h
H W lost-reply failover restart lost-grant W        | grace 2h        | grace 2h       | grace 5h
H W lost-reply failover lost-grant restart W        | grace 2h        | grace 2h       | grace 5h
H W lost-reply lost-grant restart failover W        | grace 2h        | grace 2h       | grace 5h
H W lost-reply lost-grant failover restart W        | grace 2h        | grace 2h       | grace 5h
H W lost-grant restart failover lost-reply W        | grace 2h        | grace 2h       | grace 5h
H W lost-grant restart lost-reply failover W        | grace 2h        | grace 2h       | grace 5h
H W lost-grant failover restart lost-reply W        | grace 2h        | grace 2h       | grace 5h
H W lost-grant failover lost-reply restart W        | grace 2h        | grace 2h       | grace 5h
H W lost-grant lost-reply restart failover W        | grace 2h        | grace 2h       | grace 5h
H W lost-grant lost-reply failover restart W        | grace 2h        | grace 2h       | grace 5h

# Every order of those that lose no data.
H W restart failover lost-reply W                   | held 2h         | held 2h        | held 2h
H W restart lost-reply failover W                   | held 2h         | held 2h        | held 2h
H W failover restart lost-reply W                   | held 2h         | held 2h        | held 2h
H W failover lost-reply restart W                   | held 2h         | held 2h        | held 2h
H W lost-reply restart failover W                   | held 2h         | held 2h        | held 2h
H W lost-reply failover restart W                   | held 2h         | held 2h        | held 2h

# The waiter is back between the faults, and still knows of H afterwards.
H W restart W failover W lost-grant W               | grace 2h        | grace 2h       | grace 5h
H W lost-grant W restart W failover W               | grace 2h        | grace 2h       | grace 5h
H W lost-grant W lost-grant W                       | grace 2h        | grace 2h       | grace 5h
H W lost-grant W later W                            | granted         | granted        | granted
# The grace period is the longest lease that the waiter saw, not the last one.
H W shorten W lost-grant W                          | grace 2h        | grace 2h       | grace 5h

# H has ended. A waiter that a release has found disconnected gets the short pause. Nothing records
# the release of a foreign client, and an expiry may be that of a lease whose renewal was lost.
H W expire W                                        | granted         | granted        | granted
H W release W                                       | short           | granted        | short
H W release restart W                               | short           | grace 2h       | short
H W failover release W                              | short           | grace 2h       | short
H W release restart W later W                       | granted         | granted        | granted
H W release restart lost-reply W                    | short           | grace 2h       | short
H W release restart lost-reply later W              | granted         | -              | granted
H W release lost-release W                          | held 2h         | held 2h        | held 2h
H W release lost-grant W                            | grace 2h        | grace 2h       | grace 5h
H W expire restart W                                | grace 2h        | grace 2h       | grace 2h
H W release P-release restart W                     | -               | -              | short
# Safe, but slow: nothing was lost. The last share leaves in the short pause, and group.leave()
# then keeps the field `grant`, so the pool looks like one that has expired.
H W release restart W P-release restart W           | -               | -              | grace 5h

# The server has H, but not its last extend. The waiter restores what it has heard, and no more.
H W extend W lost-extend W                          | held 3h         | -              | held 3h
H W extend W lost-extend lost-reply restart W       | held 3h         | -              | held 3h
H W extend W lost-extend W lost-extend W            | held 3h         | -              | held 3h
H W extend W lost-extend expire W                   | grace 3h        | grace 3h       | grace 3h
H W extend lost-reply lost-extend W                 | held 2h         | held 2h        | held 2h
H W extend restart W                                | held 3h         | held 3h        | held 3h
# persist: the lock loses its expiry.
H W persist restart W                               | held forever    | held forever   | -

# The lock has gone to another client in good order, whose lease stays as it is.
H W release X restart W                             | held 1h         | held 1h        | held 1h
H W release F restart W                             | held 1h         | held 1h        | -
H W release X X-release restart W                   | short           | short          | short
# The fence grows without a grant when a claim becomes a group, and when a quorum adopts the lock.
# sharers: the waiters want one of two slots. hand-off: H releases while V is connected.
sharers H V hand-off W V restart W                  | short           | -              | -
H W release adopt restart W                         | short           | -              | -

# The server that has lost H has another holder, or had one.
H W lost-grant X W                                  | grace 2h        | -              | grace 5h
H W lost-grant X X-release W                        | grace 2h        | -              | grace 5h
H W lost-grant F W                                  | grace 2h        | -              | -
E E-release H W lost-grant W                        | grace 2h        | grace 2h       | grace 5h
E E-release H W lost-release W                      | grace 2h        | grace 2h       | grace 5h
E E-release H W lost-release W lost-release W       | grace 2h        | -              | grace 5h
R R-release H W lost-release W                      | grace 2h        | grace 2h       | -

# Two waiters. The one that knows more lengthens the pause. If that is over, it makes another, for
# what it takes to be left of the lease. The one that knows less shortens none, and makes no second.
H V extend W shorten W lost-grant V W               | grace 3h        | grace 3h       | grace 5h
H V extend W lost-grant W V                         | grace 3h        | grace 3h       | grace 5h
H V extend W lost-grant V later W                   | grace 3h        | grace 3h       | grace 3h
H V W shorten W lost-grant V later W                | grace 1h        | grace 1h       | grace 1h
H V extend W lost-extend expire V later W           | grace 3h        | grace 3h       | grace 3h
E V E-release H W lost-grant V W                    | grace 2h        | grace 2h       | grace 5h
# In the pool V finds P and makes no such pause, so that of W is the first.
E V E-release H W lost-grant V later W              | grace 2h        | grace 2h       | grace 5h
E V E-release H expire restart V                    | grace 1h        | -              | -
E V E-release H W expire restart W later V          | short           | -              | -

# The waiter's own grant. If its answer was lost, the copy confirms it or gets it again.
lost-reply restart W                                | granted         | -              | granted
lost-reply lost-grant W                             | granted         | -              | granted
# replicas: W waits for a replica to acknowledge its grant. If that grant is lost, a client that W
# has never heard of may hold the lock, so W must keep it blocked for its own TTL.
replicas H W expire W restart W                     | granted         | granted        | granted
replicas H W expire W lost-grant X lost-grant W     | grace 4h        | grace 4h       | grace 5h

# The losses that a waiter may miss, as "The server restarts" in vlock-guarantees(7) names them.
# The lease of a foreign client is not restored.
H W extend W lost-extend W expire W                 | -               | granted UNSAFE | -
# The waiter takes an earlier holder with the same fence for the successor of a foreign H.
E E-release H W lost-release W lost-release W       | -               | held 1h UNSAFE | -
# In the rest, a new client has had the lock beside H already. The number of grants is higher again
# after two grants on the new server, or after one if H is foreign and was never counted.
H W lost-grant X X-release X X-release W later W    | granted UNSAFE  | granted UNSAFE | granted UNSAFE
H W lost-grant X X-release W later W                | -               | granted UNSAFE | -
# One foreign client looks like another.
H W lost-grant F W                                  | -               | held 1h UNSAFE | -
# The waiter forgets H when it hears of X, and the grace period is lost with the next server.
H W lost-grant X W lost-grant W                     | grace 1h UNSAFE | -              | -
TABLE
}

@test "a waiter blocks a lock that the server may have lost, in each order of the faults" {
    table | python "$TESTS/tools/losses.py" "$(server_of_this_file)-server"
}
