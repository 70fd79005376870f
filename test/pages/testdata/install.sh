cp /box/kvorum.deb kvorum_0.1.0_amd64.deb
#replace dpkg -i => dpkg --no-triggers --log=/dev/null -i

## The tarball
# The package's changelog names a page that the package has.
dpkg-deb -x /box/kvorum.deb /run/package
page=$(zgrep -o '/usr/.*\.md' /run/package/usr/share/doc/kvorum/changelog.gz)
[ -s "/run/package$page" ]

# The tarball's own instructions have the commands of this page.
cp /box/kvorum.tar.gz kvorum-VERSION-linux-ARCH.tar.gz
diff <(tar -xzOf /box/kvorum.tar.gz --wildcards '*/INSTALL' | grep -o 'sudo .*') <(grep '^sudo' /box/blocks/1)
#replace cd kvorum-VERSION-linux-ARCH => cd kvorum-*/

## From the source
. /box/source/test/pages/testdata/checkout.sh
rm /usr/local/bin/kvorum # the tarball's
checkout source
cd source

## Configure a server
cmp bin/kvorum /usr/local/bin/kvorum
cmp bin/kvorum ~/.local/bin/kvorum
