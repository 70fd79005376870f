# What administrators expect of a package. The stand-in for systemctl notes its calls in /run/systemctl.log.
fail() { echo "$*"; exit 1; }
started() { redis-cli PING 2>/dev/null | grep -q PONG; }

echo "- where services must not start, it starts none"
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
install_package /box/kvorum.deb
! started || fail "the service runs"
systemctl is-enabled kvorum || fail "it would not start with the machine either"
dpkg --no-triggers --purge kvorum
printf '#!/bin/sh\nexit 0\n' >/usr/sbin/policy-rc.d

echo "- it starts, and starts again after its removal"
install_package /box/kvorum.deb
started || fail "the service does not run"
dpkg-deb --fsys-tarfile /box/kvorum.deb | tar -xO ./usr/share/doc/kvorum/copyright | grep 'contains uPlot' >/dev/null || fail "the license of uPlot is missing"
dpkg --no-triggers -r kvorum
! started || fail "the service of a removed package runs"
install_package /box/kvorum.deb
started || fail "the service does not run after dpkg -r and dpkg -i"

echo "- an upgrade leaves services, owners and modes alone, and a renamed configuration"
dpkg-statoverride --add --update root kvorum 0660 /etc/kvorum/kvorum.conf
chmod 755 /var/log/kvorum
mv /etc/kvorum/kvorum.conf /etc/kvorum/mine.conf
pid=$(cat /run/unit-kvorum)
install_package /box/kvorum.deb
[ "$(cat /run/unit-kvorum)" = "$pid" ] || fail "the service was restarted"
[ "$(stat -c '%U:%G %a' /etc/kvorum/mine.conf /var/log/kvorum | tr '\n' ' ')" = 'root:kvorum 660 kvorum:kvorum 755 ' ] || fail "other owners or modes"
[ ! -e /etc/kvorum/kvorum.conf ] || fail "a removed configuration is back"
mv /etc/kvorum/mine.conf /etc/kvorum/kvorum.conf
systemctl stop kvorum
install_package /box/kvorum.deb
! started || fail "an upgrade starts a service that was stopped"

echo "- data are where the configuration says, and stay where a service of an earlier package had them"
mkdir /srv/data
sed -i 's|^dir .*|dir /srv/data|' /etc/kvorum/kvorum.conf
sudo -u kvorum kvorum server --check-config /etc/kvorum/kvorum.conf | grep '/srv/data is not writable' || fail "nobody says that nothing can be saved"
chown kvorum:kvorum /srv/data
systemctl start kvorum
redis-cli SET a 1
redis-cli SAVE
[ -e /srv/data/dump.rdb ] || fail "the service ignores dir"
sed -i '/^dir /d' /etc/kvorum/kvorum.conf
kvorum restore /srv/data/dump.rdb
[ "$(redis-cli GET a)" = 1 ] || fail "restore and the service do not mean the same folder if the configuration names none"
echo 'dir /srv/data' >>/etc/kvorum/kvorum.conf
systemctl stop kvorum
sed -i '/^ExecStart=/s|$| --dir /var/lib/kvorum|' /lib/systemd/system/kvorum.service
install_package /box/kvorum.deb
grep -x 'dir /var/lib/kvorum' /etc/kvorum/kvorum.conf || fail "an upgrade leaves the data behind"

echo "- a removed folder of configurations is the service's again, and the terminal says how to get the removed file"
dpkg --no-triggers -r kvorum
rm -r /etc/kvorum
install_package /box/kvorum.deb >/run/said 2>&1
grep -e '--force-confmiss' /run/said || fail "the terminal does not say how to get the configuration: $(cat /run/said)"
[ "$(stat -c '%U %a' /etc/kvorum)" = 'kvorum 750' ] || fail "the Sentinel cannot write its configuration"
dpkg --no-triggers --log=/dev/null --force-confmiss -i /box/kvorum.deb
[ -e /etc/kvorum/kvorum.conf ] || fail "--force-confmiss does not bring the configuration"

echo "- what was disabled stays so"
systemctl disable kvorum
dpkg --no-triggers -r kvorum
install_package /box/kvorum.deb
! started || fail "a disabled service runs"

echo "- beside Redis it says why it does not start"
dpkg --no-triggers --purge kvorum
systemctl start redis-server
install_package /box/kvorum.deb >/run/said 2>&1
grep 'Address already in use' /run/said || fail "the terminal does not say that the port is taken: $(cat /run/said)"
grep 'take-over redis-server' /run/said || fail "the terminal does not say how to replace Redis"
! systemctl is-enabled kvorum || fail "it would compete with Redis for the port when the machine starts"
redis-cli SET from redis
systemctl restart redis-server
[ "$(redis-cli GET from)" = redis ] || fail "kvorum has taken the port while Redis restarted"

echo "- kvorum takes the place of Redis, and gives it back when it is removed"
/usr/share/kvorum/take-over redis-server
[ "$(redis-cli GET from)" = redis ] || fail "kvorum does not serve the data of Redis"
redis-cli CONFIG GET compatible-with | grep 7.0 || fail "commands whose changes Redis could not read are allowed"
install_package /box/kvorum.deb >/run/said 2>&1
grep 'until: systemctl restart redis-server' /run/said || fail "an upgrade does not say which service runs the old version"
redis-cli CONFIG SET compatible-with newest
redis-cli HSET hash field value
redis-cli HEXPIRE hash 1000 FIELDS 1 field
! /usr/share/kvorum/take-over --back redis-server || fail "Redis cannot read these data"
[ "$(redis-cli GET from)" = redis ] || fail "nobody serves after Redis could not start"
redis-cli CONFIG SET compatible-with newest
redis-cli HPERSIST hash FIELDS 1 field
dpkg --no-triggers -r kvorum
redis-cli INFO server | grep redis_version:7.0 || fail "Redis does not run after kvorum was removed"
[ "$(redis-cli GET from)" = redis ] || fail "Redis does not serve the data"
