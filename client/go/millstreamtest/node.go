// Package millstreamtest starts a real node for tests.
package millstreamtest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"millstream"
)

const startTime = time.Minute

// Node is a cluster of one node on loopback.
type Node struct {
	// Endpoint is for [millstream.Options.Endpoints].
	Endpoint string

	process *os.Process
	ended   chan struct{}
	folder  string
}

// StartNode starts a new node, and returns when it serves. The program is millstream-node in the PATH, or the file in MILLSTREAM_NODE.
func StartNode() (*Node, error) {
	addresses, err := freeAddresses()
	if err != nil {
		return nil, err
	}
	folder, err := os.MkdirTemp("", "millstream-")
	if err != nil {
		return nil, err
	}
	program := cmp.Or(os.Getenv("MILLSTREAM_NODE"), "millstream-node")
	command := exec.Command(program, "--data-dir="+folder+"/data", "--listen="+addresses[0], "--peer-listen="+addresses[1], "--resp-listen=none")
	// The settings of a real node, such as its archive, must not apply.
	command.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "MILLSTREAM_") })
	var log bytes.Buffer
	command.Stderr = &log
	if err := command.Start(); err != nil {
		os.RemoveAll(folder)
		return nil, fmt.Errorf("%w; install it, or set MILLSTREAM_NODE to its file", err)
	}
	node := &Node{addresses[0], command.Process, make(chan struct{}), folder}
	ctx, cancel := context.WithTimeout(context.Background(), startTime)
	defer cancel()
	go func() {
		_ = command.Wait()
		cancel()
		close(node.ended)
	}()
	if err := node.waitUntilReady(ctx); err != nil {
		node.Stop()
		return nil, fmt.Errorf("%s has not started: %w\n%s", program, err, &log)
	}
	return node, nil
}

// Stop ends the node, and deletes its data.
func (n *Node) Stop() {
	_ = n.process.Kill()
	<-n.ended
	os.RemoveAll(n.folder)
}

func (n *Node) waitUntilReady(ctx context.Context) error {
	client, err := millstream.New(millstream.Options{Endpoints: []string{n.Endpoint}})
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		if _, err := client.DeleteStream(ctx, "none"); err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func freeAddresses() ([]string, error) {
	var addresses []string
	for range 2 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses, nil
}
