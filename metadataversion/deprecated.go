package metadataversion

import "fmt"

// Ours returns the reader that behaves like kcoord.
//
// Deprecated: Use [KcoordReader].
func Ours() Reader { return KcoordReader() }

// CheckSupported returns the level as an int16, or an error if the feature has no such level.
//
// Deprecated: Compare the level with [Feature.Highest].
func (f Feature) CheckSupported(level int32) (int16, error) {
	if level < 0 || level > int32(f.Highest()) {
		return 0, fmt.Errorf("%s: there is no level %d: use 0 to %d", f, level, f.Highest())
	}
	return int16(level), nil
}
