package audit

import "github.com/rs/zerolog"

// Backup logs that a client was sent a backup. After an error, the client may have a part of it.
func Backup(log zerolog.Logger, by Caller, bytes int64, checksum string, err error) {
	line := Line(log, "backup").EmbedObject(by).Int64("bytes", bytes)
	if err != nil {
		line.Err(err).Msg("a backup ended before it was complete")
		return
	}
	line.Str("sha256", checksum).Msg("sent a backup")
}
