## Move the data directory
install -d -o kvorum -g kvorum /mnt/larger
echo 'enable-protected-configs local' >>/etc/kvorum/kvorum.conf
systemctl restart kvorum
