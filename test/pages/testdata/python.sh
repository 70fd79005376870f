#replace ["a", "b", "c"] => ["10.0.0.1", "10.0.0.2", "10.0.0.5"]
. /box/source/test/pages/testdata/deployments.sh
start_cluster

## With Sentinel
switch_to_sentinel
. /box/blocks/0 # the new deployment's password
