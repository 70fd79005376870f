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
	quiet   bool   // other programs would distort its results
	measure func(*run)
}

// sections are in the order of the page.
var sections = []section{
	{"throughput", 75, true, throughput},
	{"pipelines", 125, true, pipelines},
	{"elements", 50, true, manyElements},
	{largeValuesName, 110, true, largeValues},
	{"eviction", 60, true, eviction},
	{"restart", 115, true, restart},
	{"catch-up", 90, true, catchUp},
	{"scripts", 60, true, luaScripts},
	{"loops", 115, true, secondLoop},
	{"latency", 40, true, latency},
	{"memory", 100, false, memory},
	{"connections-memory", 35, false, connectionsMemory},
	{"steady", 380, true, steadyLoad},
	{"compression-memory", 340, true, compressionMemory},
	{"compression", 160, true, compressionSpeed},
	{"json", 45, true, jsonDocuments},
	{"bloom", 10, true, bloomFilters},
	{"aof", 35, true, appendOnly},
	{"tls", 115, true, encrypted},
	{"production", 300, true, production},
	{"production-sync", 25, true, productionSync},
	{"patterns", 160, true, patternsOnOneServer},
	{"patterns-sync", 190, true, patternsOnDefaultDeployment},
	{"patterns-proxy", 230, true, patternsThroughProxyPort},
	{"growth", 110, true, growth},
	{"stalls", 90, true, stalls},
	{"bgsave", 105, true, backgroundSaves},
	{failoverName, 540, true, failovers},
	{"aged-sentinel", agedSeconds, true, agedFailovers(sentinelKind)},
	{"aged-cluster", agedSeconds, true, agedFailovers(clusterKind)},
	{"sentinel", 40, true, busySentinel},
	{"cluster", 40, true, clusterSpeed},
	{"migration", 65, true, slotMigration},
	{"manager", 110, true, clusterManager},
	{"many-nodes", 270, true, manyNodes},
	{"verify", 200, true, verification},
	{"proxy", 55, true, proxySpeed},
	{"plain-port", 25, true, plainPort},
	{"sync", 60, true, synchronous},
	{"sync-distant", 20, true, distantReplicas},
	{"witness", 30, true, witnessed},
	{"etcd", 10, true, againstEtcd},
	{"backup", 65, true, continuousBackup},
	{"backup-history", 45, true, backupHistory},
	{"monitoring", 35, true, monitoring},
	{"introspection", 20, true, introspection},
	{"go-tests", 25, false, goTests},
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
