package config

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config/timearg"
)

// isSize reports whether a key's number counts bytes.
func (k *Key) isSize() bool {
	return strings.Contains(k.Name, ".bytes") || k.Name == "sasl.server.max.receive.size"
}

// unitsHint returns the end of Key.Allowed for a duration or a size, and "" for other keys.
func (k *Key) unitsHint() string {
	switch {
	case unitOf(k.Name).one != 0:
		return "; units such as 30m, 12h or 7d also work"
	case k.isSize():
		return "; units such as 512KiB or 1GiB also work"
	}
	return ""
}

// withoutUnit converts a value such as 30d or 2GiB to a plain number in the key's own unit. It returns any other value unchanged.
// It also leaves a value unchanged if the conversion would need rounding, and Key.parse then refuses that value.
func (k *Key) withoutUnit(value string) string {
	if one := unitOf(k.Name).one; one != 0 {
		if d, err := timearg.ParseDuration(value); err == nil && d%one == 0 {
			return strconv.FormatInt(int64(d/one), 10)
		}
	}
	if m := sizeWithUnit.FindStringSubmatch(value); m != nil && k.isSize() {
		n, _ := new(big.Rat).SetString(m[1])
		if one := sizeUnits[strings.ToLower(m[2])]; one != 0 && n.Mul(n, big.NewRat(one, 1)).IsInt() {
			return n.Num().String()
		}
	}
	return value
}

var sizeWithUnit = regexp.MustCompile(`^(\d{1,19}(?:\.\d{1,19})?)\pZ?(\pL+)$`)

// sizeUnits omits K, M and G, because they are ambiguous: they mean powers of 1024 in Java, and powers of 1000 in Kubernetes.
var sizeUnits = map[string]int64{
	"b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}
