// Runs go-redis through the cases of cases.txt and through a leader failure. Started by ../run.sh; python/support.py
// describes the arguments and the output.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

// The arguments from run.sh.
type setting struct {
	addresses []string
	protocol  int
	part      string
	faults    faults
}

// The options for a client of a node. `turn` selects the node.
func (s setting) options(turn int) *redis.Options {
	options := &redis.Options{Addr: s.addresses[turn%len(s.addresses)], Protocol: s.protocol}
	// TLS and a user, if run.sh names them.
	if ca, err := os.ReadFile(os.Getenv("MILLSTREAM_TLS_CA")); err == nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		options.TLSConfig = &tls.Config{RootCAs: roots}
		options.Username, options.Password = os.Getenv("MILLSTREAM_USER"), os.Getenv("MILLSTREAM_PASSWORD")
	}
	return options
}

func main() {
	var s setting
	var addresses string
	flag.StringVar(&addresses, "addresses", "", "host:port of each node, with commas; the leader's first")
	flag.IntVar(&s.protocol, "protocol", 3, "2 or 3")
	flag.StringVar(&s.part, "part", "plain", "plain or failover")
	flag.StringVar((*string)(&s.faults), "fault-dir", "", "where run.sh and the program tell how far they are")
	flag.Parse()
	s.addresses = strings.Split(addresses, ",")
	// go-redis logs every refused connection.
	logging.Disable()
	report := &report{client: "go-redis", version: redis.Version(), setting: s}
	if s.part == "failover" {
		report.run("", func() { failover(report) })
	} else {
		plain(report)
	}
	report.end()
}
