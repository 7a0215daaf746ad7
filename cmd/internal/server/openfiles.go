package server

import "github.com/kcoord/kcoord/internal/net/splice"

// fileLimits divides the process's limit of open files. Clients get most of it, but never the part that the log needs. In all
// fields but pipes, 0 means no limit.
type fileLimits struct {
	sockets int // connections of Kafka clients, and connections to the broker for them
	pipes   int // pipes that splice long requests and responses; without one, kcoord copies them
	tables  int // files of the coordinator's log
	admin   int // connections to the admin API
	http    int // connections to the HTTP port
}

// A quarter of the limit on open files is reserved for uses other than Kafka clients. The reserve is at least minReserved and at
// most maxReserved.
const (
	minReserved = 160
	maxReserved = 2000 // twice the number of files that pebble keeps open by default
)

// filesPerPipe allows one pipe for every 32 files that clients may use. A pipe takes two files, so pipes take at most a sixteenth
// of those files.
const filesPerPipe = 32

func divideFileLimit(limit int) fileLimits {
	if limit <= 0 {
		return fileLimits{pipes: splice.MaxPipes}
	}
	reserved := min(max(limit/4, minReserved), maxReserved)
	clients := max(limit-reserved, 1)
	pipes := min(clients/filesPerPipe, splice.MaxPipes)
	return fileLimits{sockets: clients - 2*pipes, pipes: pipes, tables: reserved / 2, admin: reserved / 4, http: reserved / 8}
}
