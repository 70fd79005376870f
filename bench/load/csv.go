package load

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// CSVColumn returns a column, such as rps, of the table that redis-benchmark or kvorum benchmark prints with --csv for one test.
func CSVColumn(out, column string) (float64, error) {
	// Warnings precede the table on the same stream.
	i := strings.Index(out, `"test",`)
	if i < 0 {
		return 0, fmt.Errorf("benchmark: no table in %q", out)
	}
	rows, err := csv.NewReader(strings.NewReader(out[i:])).ReadAll()
	if err != nil {
		return 0, fmt.Errorf("benchmark: %w", err)
	}
	if len(rows) != 2 || !slices.Contains(rows[0], column) {
		return 0, fmt.Errorf("benchmark: unexpected table %q", out[i:])
	}
	return strconv.ParseFloat(rows[1][slices.Index(rows[0], column)], 64)
}
