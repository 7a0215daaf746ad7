package server

import "github.com/kcoord/kcoord/internal/net/splice"

// fileLimits divides the process's limit of open files among their uses. Clients get the largest share, but never the files that
// the coordinator's log needs. 0 means no limit, except in the field pipes.
type fileLimits struct {
	sockets int // connections of Kafka clients, and connections to the broker for them
	pipes   int // pipes for splicing long requests and responses; if no pipe is available, kcoord copies the data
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

// A sidecar keeps one spare connection for brokers for every socketsPerSpare sockets, and at most maxSpare. A broker opens about
// ten connections to each other broker.
const (
	socketsPerSpare = 32
	maxSpare        = 2048
)

// shareWithBrokers divides the sockets of a sidecar between its clients and the other brokers.
func (l fileLimits) shareWithBrokers() (clientSockets, spareConnections int) {
	if l.sockets == 0 {
		return 0, maxSpare
	}
	spare := min(l.sockets/socketsPerSpare, maxSpare)
	return l.sockets - 2*spare, spare
}
