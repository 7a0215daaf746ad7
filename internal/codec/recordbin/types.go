package recordbin

import "encoding/base64"

// UUID is Kafka's 16-byte uuid, most significant byte first. The zero value is Kafka's default, "no uuid".
type UUID [16]byte

// String returns Kafka's text form: 22 characters of unpadded base64 with the URL alphabet.
func (u UUID) String() string { return base64.RawURLEncoding.EncodeToString(u[:]) }

// NullString is a nullable string. Its zero value is null. Unlike a *string it needs no allocation of its own, and
// records that contain it can be compared with ==.
type NullString struct {
	String string // empty if Valid is false
	Valid  bool
}

// Some returns a string that is not null. It may be empty.
func Some(s string) NullString { return NullString{String: s, Valid: true} }

// FromPtr converts a *string, in which nil means null.
func FromPtr(s *string) NullString {
	if s == nil {
		return NullString{}
	}
	return Some(*s)
}

// Ptr returns the string as package kmsg represents it: nil means null.
func (s NullString) Ptr() *string {
	if !s.Valid {
		return nil
	}
	return &s.String
}
