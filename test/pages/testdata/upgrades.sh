cp /box/kvorum.deb kvorum_0.1.0_amd64.deb
#replace dpkg -i => dpkg --no-triggers --log=/dev/null -i
