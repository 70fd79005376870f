// Package backup tests kvorum backup with real servers: restores against what clients were told, through failovers, slot migrations
// and faults of the store and of the backup itself.
//
// The test with S3 needs SeaweedFS, whose program the variable SEAWEEDFS names; make backup installs it.
package backup
