package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FormatRanges formats partition numbers, for example "0-2,5".
func FormatRanges(partitions []int32) string {
	partitions = slices.Sorted(slices.Values(partitions))
	var parts []string
	for i := 0; i < len(partitions); {
		j := i
		for j+1 < len(partitions) && partitions[j+1] == partitions[j]+1 {
			j++
		}
		part := strconv.Itoa(int(partitions[i]))
		if j > i {
			part += "-" + strconv.Itoa(int(partitions[j]))
		}
		parts = append(parts, part)
		i = j + 1
	}
	return strings.Join(parts, ",")
}

// FormatTime formats a time in UTC.
func FormatTime(millis int64) string {
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
}

// FormatOptional formats a number. nil becomes an empty cell.
func FormatOptional(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 10)
}

// FormatBytes formats a number of bytes with a unit, for example "1.5 MiB".
func FormatBytes(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB"}
	f, i := float64(n), 0
	for f >= 1024 && i < len(units)-1 {
		f /= 1024
		i++
	}
	if i == 0 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%.1f %s", f, units[i])
}
