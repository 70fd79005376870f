# The interval is also the timeout of a health check, which a busy machine can exceed.
#replace inter 1s => inter 20s

## Test a failure
# A reader is slower than the kernel, which closes the sockets of the killed proxy after kill has returned.
refuses() { ! (: <"/dev/tcp/127.0.0.1/$1"); }
#replace kill -9 $(cat proxy1.pid) => kill -9 $(cat proxy1.pid); until_true refuses 22121

## Make the load balancer highly available
#skip the block is for keepalived on two hosts
