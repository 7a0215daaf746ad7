package groupmeta

import "github.com/kcoord/kcoord/internal/recordbin"

// FromPtr converts a nullable string of package kmsg. NullString.Ptr converts it back.
//
// Deprecated: Use [Some], or the zero NullString for null.
func FromPtr(s *string) NullString { return recordbin.FromPtr(s) }
