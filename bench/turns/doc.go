// Package turns compares servers that run at the same time and get short bursts of the same requests in
// turn. The speed of a virtual machine may change from minute to minute, but then it changes for both
// servers. So the ratio of two bursts next to each other is more reliable there than the ratio of two long
// runs.
//
//	Commands   usual commands
//	Syncs      SET with appendfsync always
//	Logged     SET with appendfsync everysec
//	Scripts    EVALSHA
//	Modules    JSON and Bloom filters
//	Rights     a user with many rules against a user who may do everything
package turns
