// Package dialing tests client and client/resolve with real servers. Beside these packages' own tests, they would make the go command
// compile the whole server again for each.
package dialing
