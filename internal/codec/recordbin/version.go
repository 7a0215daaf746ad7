package recordbin

import "fmt"

// NewKeyReader returns a reader for a key after checking its record type.
func NewKeyReader(pkg, record string, b []byte, want int16) (Reader, error) {
	got, err := Prefix(pkg, record, b)
	if err != nil {
		return Reader{}, err
	}
	if got != want {
		return Reader{}, &DecodeError{Package: pkg, Record: record, Version: want,
			Problem: fmt.Sprintf("record type is %d", got)}
	}
	return NewReader(b, false, false), nil
}

// ValuePrefix reads a value's version. It returns this version, and the version whose layout the value has (see
// [Layout]).
func ValuePrefix(pkg, record string, b []byte, highest int16, frozen bool) (version, layout int16, err error) {
	if version, err = Prefix(pkg, record, b); err != nil {
		return 0, 0, err
	}
	layout, err = Layout(pkg, record, version, highest, frozen)
	return version, layout, err
}

// Layout returns the version with which to decode a value. That is the value's own version if it is known, and otherwise the
// highest known version (KIP-915). Negative versions, which Kafka never writes, count as unknown. The argument frozen means that
// the record type will never get later versions. An unknown version is then an error that wraps [ErrUnknownVersion].
func Layout(pkg, record string, version, highest int16, frozen bool) (int16, error) {
	if frozen && Nearest(version, highest) != version {
		return highest, fmt.Errorf("%s: %s: %w %d, only 0 to %d exist", pkg, record, ErrUnknownVersion, version, highest)
	}
	return Nearest(version, highest), nil
}

// Nearest returns the given version if it is known, and otherwise the highest known one.
func Nearest(version, highest int16) int16 {
	if version < 0 || version > highest {
		return highest
	}
	return version
}
