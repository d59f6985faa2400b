// go-redis for python/failover.py. It retries according to its settings, and this program does so after the errors that go-redis does
// not treat as temporary.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

const stream = "failover:stream"

func connect(address string, protocol int) *redis.Client {
	options := &redis.Options{
		Addr:            address,
		Protocol:        protocol,
		MaxRetries:      60,
		MinRetryBackoff: 20 * time.Millisecond,
		MaxRetryBackoff: 500 * time.Millisecond,
	}
	// TLS and a user, if run.sh names them.
	if ca, err := os.ReadFile(os.Getenv("MILLSTREAM_TLS_CA")); err == nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		options.TLSConfig = &tls.Config{RootCAs: roots}
		options.Username, options.Password = os.Getenv("MILLSTREAM_USER"), os.Getenv("MILLSTREAM_PASSWORD")
	}
	return redis.NewClient(options)
}

func number(text string) int {
	value, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func ids(messages []redis.XMessage) []string {
	var found []string
	for _, message := range messages {
		found = append(found, message.ID)
	}
	return found
}

func perform(ctx context.Context, client *redis.Client, words []string) ([]string, error) {
	switch words[0] {
	case "append":
		id, err := client.XAdd(ctx, &redis.XAddArgs{Stream: stream, Values: []any{"n", words[1]}}).Result()
		return []string{id}, err
	case "read":
		block := time.Duration(number(words[3])) * time.Millisecond
		read := &redis.XReadGroupArgs{Group: words[1], Consumer: words[2], Streams: []string{stream, ">"}, Count: 10, Block: block}
		streams, err := client.XReadGroup(ctx, read).Result()
		if err != nil {
			return nil, err
		}
		return ids(streams[0].Messages), nil
	case "claim":
		claim := &redis.XAutoClaimArgs{Stream: stream, Group: words[1], Consumer: words[2], MinIdle: time.Second, Start: "0-0"}
		messages, _, err := client.XAutoClaim(ctx, claim).Result()
		return ids(messages), err
	default:
		return nil, client.XAck(ctx, stream, words[1], words[2:]...).Err()
	}
}

func main() {
	// go-redis logs every refused connection.
	logging.Disable()
	client := connect(os.Args[1], number(os.Args[2]))
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		for {
			answer, err := perform(context.Background(), client, strings.Fields(lines.Text()))
			if err == nil || errors.Is(err, redis.Nil) {
				fmt.Println(strings.Join(answer, " "))
				break
			}
			if !strings.HasPrefix(err.Error(), "UNKNOWN ") && !strings.HasPrefix(err.Error(), "UNBLOCKED ") {
				log.Fatal(err)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
}
