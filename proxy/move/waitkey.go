package move

// WaitKeyPrefix begins the name of the key that a proxy sets and deletes for WAIT. It does so on any server, whatever the key hashes
// to, so a migration must not take it for a client's stray key.
const WaitKeyPrefix = "__kvorum_wait__:"
