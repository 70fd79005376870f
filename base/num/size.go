package num

import "strconv"

// HumanBytes returns a number of bytes in the short form of INFO and the log: "1.38M".
func HumanBytes(n int64) string {
	const unit = 1024
	f := float64(n)
	if n < unit {
		return strconv.FormatInt(n, 10) + "B"
	}
	for _, suffix := range []string{"K", "M", "G"} {
		f /= unit
		if f < unit {
			return strconv.FormatFloat(f, 'f', 2, 64) + suffix
		}
	}
	return strconv.FormatFloat(f/unit, 'f', 2, 64) + "T"
}
