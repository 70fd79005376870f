package watch

import (
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/plan"
	"kvorum/client"
	"kvorum/resp"
)

// Examine asks a server for what the checks of package plan read. What it refuses to tell stays as it is in s.
func Examine(s *plan.Server, connection client.Sender) {
	var broken error // after a timeout, a late reply would be taken for that to the next question
	send := client.Sender(func(words ...string) (resp.Value, error) {
		if broken != nil {
			return resp.Value{}, broken
		}
		v, err := connection.Call(words...)
		if !client.IsReply(err) {
			broken = err
		}
		return v, err
	})

	if status, err := client.AskStatus(send); err == nil {
		s.Status, s.Answered = status, true
	}
	s.Settings = askSettings(send)
	_, err := send("PING")
	s.DiskFails = client.IsReply(err, "MISCONF")

	if v, err := send("ACL", "LIST"); err == nil {
		s.Users = map[string][]string{}
		for _, line := range v.Elems {
			name, rules, _ := strings.Cut(strings.TrimPrefix(string(line.Str), "user "), " ")
			s.Users[name] = strings.Fields(rules)
		}
	}

	if s.Libraries == 0 || s.Group.Broken() { // libraries are data, so a master without its quorum would hold the reply
		return
	}
	v, _ := send("FUNCTION", "LIST") // the user may lack the permission
	for _, library := range v.Elems {
		s.Functions = append(s.Functions, client.Fields(library)["library_name"])
	}
	slices.Sort(s.Functions)
}

func askSettings(send client.Sender) plan.Settings {
	get := func(name string) string { // Redis 6 takes only one name
		value, _, _ := client.AskSetting(send, name)
		return value
	}
	number := func(name string) int {
		n, _ := strconv.Atoi(get(name))
		return n
	}

	s := plan.Settings{Durability: plan.NoPersistence}
	switch aof := get("appendonly"); {
	case aof == "": // CONFIG is not allowed
		return plan.Settings{}
	case aof == "yes":
		s.Durability = aofDurability(get("appendfsync"))
	case get("save") != "":
		s.Durability = plan.Snapshots
	}
	if number("min-replicas-max-lag") > 0 {
		s.MinReplicasToWrite = number("min-replicas-to-write")
	}
	s.MinSyncReplicas, s.ClusterDatabases, s.TLSReplication = number("min-sync-replicas"), number("cluster-databases"), get("tls-replication")
	return s
}

// aofDurability takes a server that does not tell its appendfsync to have the default.
func aofDurability(appendfsync string) plan.Durability {
	switch appendfsync {
	case "no":
		return plan.AppendOnly
	case "always":
		return plan.FsyncAlways
	}
	return plan.FsyncEverySecond
}

// Recheck asks a server again, and returns an error if it is no longer the one that a plan has checked.
func Recheck(planned *plan.Server, do client.Sender) error {
	if !planned.Answered { // the plan has relied on no identity
		return nil
	}
	now, err := client.AskStatus(do)
	if err != nil {
		return err
	}
	return planned.Recheck(now)
}
