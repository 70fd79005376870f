systemctl stop kvorum
# The tutorial starts everything in the background, so it needs no second terminal.
rm /box/terminal/kvorum
