// Package samples makes values that resemble those of applications, for tests and benchmarks of value compression. The same
// seed and number give the same value. It has no state, and must not import the server.
package samples

import (
	"fmt"
	"math/rand/v2"
)

var (
	roles   = []string{"customer", "editor", "administrator", "guest"}
	locales = []string{"en-US", "de-DE", "zh-CN", "pt-BR", "fr-FR"}
	agents  = []string{
		"Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0",
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 Chrome/126.0 Safari/537.36",
		"Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 Mobile/15E148",
	}
)

// Token returns the secret of session number n: 32 hexadecimal digits.
func Token(seed uint64, n int) string {
	r := rand.New(rand.NewPCG(^seed, uint64(n)))
	return fmt.Sprintf("%016x%016x", r.Uint64(), r.Uint64())
}

// Session returns a web session as JSON, of about 300 bytes.
func Session(seed uint64, n int) string {
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	return fmt.Sprintf(`{"user_id":%d,"csrf_token":"%s","role":"%s","locale":"%s","signed_in_at":%d,"address":"10.%d.%d.%d",`+
		`"user_agent":"%s","cart_items":%d,"two_factor":%t}`,
		r.IntN(1e7), Token(seed, n), roles[r.IntN(len(roles))], locales[r.IntN(len(locales))], 1_790_000_000+r.IntN(1e6),
		r.IntN(256), r.IntN(256), r.IntN(256), agents[r.IntN(len(agents))], r.IntN(9), r.IntN(2) == 0)
}

// Order returns an order as XML, of about 300 bytes. It has nothing in common with a Session.
func Order(seed uint64, n int) string {
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	return fmt.Sprintf(`<Order Number='%d' Currency='EUR'><Warehouse Region='north-%d'/><Position Article='%d' Quantity='%d' Unit='piece'/>`+
		`<Shipping Carrier='parcel service' Insured='yes' Signature='required'/><Payment Method='invoice' DueInDays='%d'/>`+
		`<Remark>Leave with a neighbor if nobody is at home</Remark></Order>`, r.IntN(1e8), r.IntN(9), r.IntN(1e5), r.IntN(20), r.IntN(60))
}

// Page returns page number n of a site as HTML, of about 1000 bytes. A site has 40 templates, and so 36 KB of text that its pages
// share. Sites have next to nothing in common.
func Page(seed uint64, site, n int) string {
	const templates, paragraphs, words = 40, 10, 12
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	text := rand.New(rand.NewPCG(^seed, uint64(site*templates+r.IntN(templates))))
	var b []byte
	for range paragraphs {
		b = append(b, "<p>"...)
		for range words {
			for range 4 + text.IntN(6) {
				b = append(b, byte('a'+text.IntN(26)))
			}
			b = append(b, ' ')
		}
		b = fmt.Appendf(b, "%d</p>", r.IntN(100))
	}
	return string(b)
}

// Random returns size bytes that cannot be compressed.
func Random(seed uint64, n, size int) string {
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return string(b)
}
