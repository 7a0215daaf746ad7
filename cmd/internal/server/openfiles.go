package server

// fileLimits divides the process's limit of open files. Clients get most of it, but never the part that the log needs.
// 0 means no limit.
type fileLimits struct {
	sockets int // connections of Kafka clients, and connections to the broker for them
	tables  int // files of the coordinator's log
	admin   int // connections to the admin API
	http    int // connections to the HTTP port
}

// A quarter of the limit is reserved for everything but Kafka clients, within these bounds.
const (
	minReserved = 160
	maxReserved = 2000 // twice as many as pebble opens
)

func divideFileLimit(limit int) fileLimits {
	if limit <= 0 {
		return fileLimits{}
	}
	reserved := min(max(limit/4, minReserved), maxReserved)
	return fileLimits{sockets: max(limit-reserved, 1), tables: reserved / 2, admin: reserved / 4, http: reserved / 8}
}
