# The first host is down, so the examples must try the next one.
#replace ["a", "b", "c"] => ["10.0.0.2", "10.0.0.1", "10.0.0.5"]
. /box/source/test/pages/testdata/deployments.sh
export_password() { export APP_PASSWORD=$(awk '$1 == "password" { print $2 }' shop/app.connection); }
start_cluster
export_password

## With Sentinel
switch_to_sentinel
export_password
