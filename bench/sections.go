//go:build linux

package main

import (
	"fmt"
	"time"
)

// section is one table of the page.
type section struct {
	name    string // also in the markers of the table
	seconds int    // usual duration on two cores, with -earlier
	quiet   bool   // other programs would distort its figures
	measure func(*run)
}

// sections are in the order of the page.
var sections = []section{
	{"throughput", 60, true, throughput},
	{"pipelines", 110, true, pipelines},
	{"large-values", 100, true, largeValues},
	{"eviction", 45, true, eviction},
	{"restart", 100, true, restart},
	{"scripts", 70, true, luaScripts},
	{"latency", 40, true, latency},
	{"memory", 100, false, memory},
	{"connections-memory", 35, false, connectionsMemory},
	{"compression-memory", 200, true, compressionMemory},
	{"compression", 95, true, compressionSpeed},
	{"json", 45, true, jsonDocuments},
	{"bloom", 10, true, bloomFilters},
	{"aof", 40, true, appendOnly},
	{"tls", 85, true, encrypted},
	{"growth", 95, true, growth},
	{"stalls", 70, true, stalls},
	{"bgsave", 110, true, backgroundSaves},
	{"failover", 75, true, failovers},
	{"sentinel", 45, true, busySentinel},
	{"cluster", 45, true, clusterSpeed},
	{"migration", 80, true, slotMigration},
	{"manager", 90, true, clusterManager},
	{"proxy", 50, true, proxySpeed},
	{"plain-port", 25, true, plainPort},
	{"sync", 55, true, synchronous},
	{"etcd", 20, true, againstEtcd},
	{"backup", 75, true, continuousBackup},
	{"backup-history", 45, true, backupHistory},
	{"monitoring", 45, true, monitoring},
	{"go-tests", 45, false, goTests},
}

// limit returns the time after which the section is considered to hang.
func (s section) limit() time.Duration {
	usual := time.Duration(s.seconds) * time.Second
	if s.quiet {
		return 2*usual + 90*time.Second
	}
	return 10 * usual
}

func listSections(list []section) {
	total := 0
	for _, s := range list {
		note := ""
		if !s.quiet {
			note = "  needs no quiet machine"
		}
		fmt.Printf("%-20s %4d s%s\n", s.name, s.seconds, note)
		total += s.seconds
	}
	fmt.Printf("about %d minutes on two cores\n", (total+59)/60)
}
