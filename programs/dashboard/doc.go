// Package dashboard is a web page that shows a deployment and changes it.
//
//	browser ── guard ─┬─ files           the directory web, and the dictionaries of package text
//	                  ├─ stream, history package survey, which asks with the dashboard's own account
//	                  └─ as the person ─┬─ details   package inspect
//	                                    ├─ keys      package keys
//	                                    └─ jobs      package act
//
// D1: beyond loopback nothing but the page's files is served without a login, and a login needs TLS. D2: no request of another site
// has an effect. D3: whatever a person asks for goes to the servers with this person's login, or with none; never with the
// dashboard's own account. D4: every change is in the log, with the user's name, before it is sent. D5: one action runs at a time.
//
// docs/design/dashboard.md has the reasons.
package dashboard
