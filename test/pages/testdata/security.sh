
## Enable TLS
#replace sudo -u kvorum kvorum server --check => cat /run/part.conf >>/etc/kvorum/kvorum.conf; sudo -u kvorum kvorum server --check
