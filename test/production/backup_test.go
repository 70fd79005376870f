package production

import "testing"

func TestS3WithAPrivateCA(test *testing.T) {
	t := newTrial(test)
	s := t.startS3()
	t.backUpTo(s, "kvorum init sentinel shop --hosts a,b,c")
	t.refuses(applyAll, "unknown authority")
	t.trustS3(s, "a b c")
	t.Log(t.run(applyAll))
	t.awaitBackedUp("c", "first")

	t.Log("== A typo in the key stops nothing")
	t.refuses("sed -i s/="+s3Key+"/=typo/ shop/backup.env; kvorum init sentinel shop; "+applyAll, "InvalidAccessKeyId")
	t.prints("sed -i s/=typo/="+s3Key+"/ shop/backup.env; kvorum init sentinel shop; "+applyAll, "Nothing to change")

	t.Log("== The backup's host is replaced while S3 is down")
	s.isDown.Store(true)
	t.power("replace", "c")
	t.trustS3(s, "c")
	t.prints(applyAll+" || :", "Starting kvorum-backup") // kvorum status misses the recovery points
	s.isDown.Store(false)
	t.awaitBackedUp("c", "second")

	t.Log("== The site is lost. The new hosts have no kvorum, and so no user for it")
	t.power("kill", "c") // a backup that outlives the master stores points without the shared entries, which need --at or --force
	t.power("replace", "a", "b", "c")
	t.empty("a b c")
	const withPackage = applyAll + " --package kvorum_*.deb"
	t.refuses(withPackage, "--ignore repository")
	t.trustS3(s, "a b c")
	t.refuses(withPackage, "its repository has a backup")
	t.Log(t.run("kvorum init sentinel shop --lost-site; " + withPackage))
	t.run("kvorum cli -h a -p 6629 MGET first second | grep -cx saved | grep -x 2")
	t.awaitBackedUp("c", "third")
}

func TestLossOfTheFirstSite(test *testing.T) {
	t := newTrial(test)
	t.power("replace", "x", "y", "z")
	s := t.startS3()
	t.trustS3(s, "a b c x y z")
	t.backUpTo(s, "kvorum init cluster shop --async --hosts a,b,c --standby-hosts x,y,z")
	t.Log(t.run(applyAll))
	t.awaitBackedUp("c", "first")

	t.power("kill", "a", "b", "c")
	t.eventually("kvorum cluster site promote x:6379 --accept-loss --yes")
	const applyRest = applyAll + " --skip a,b,c || :" // kvorum status misses the lost site

	t.Log("== A backup that was started by hand survives an installation")
	t.run("ssh z sudo systemctl enable --now kvorum-backup")
	t.prints("kvorum init cluster shop --renew; "+applyRest, "kvorum-backup keeps running here")
	t.awaitBackedUp("z", "second")

	t.Log("== The backup moves")
	t.prints("kvorum init cluster shop --backup-host y; "+applyRest, "Starting kvorum-backup")
	t.run("ssh y systemctl is-active kvorum-backup; ssh z '! systemctl is-active kvorum-backup'")
	t.awaitBackedUp("y", "third")
	t.run("ssh y 'sudo rm m.rdb; sudo kvorum backup restore s3://backups/shop --rdb m.rdb && sudo grep -q first m.rdb'")
}
