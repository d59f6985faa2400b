package main

import (
	_ "embed"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/health" // Enables the health checks of the service config.
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

//go:embed pb/service_config.json
var serviceConfig string

// connect returns a channel to all nodes. If one DNS name has all their addresses, "dns:///NAME:7420" needs no resolver.
func connect(addresses []string) (*grpc.ClientConn, error) {
	var state resolver.State
	for _, address := range addresses {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	nodes := manual.NewBuilderWithScheme("nodes")
	nodes.InitialState(state)
	// By default, the channel waits up to two minutes before it connects again.
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 20 * time.Second}
	reconnect.Backoff.MaxDelay = time.Second
	return grpc.NewClient("nodes:///localhost", grpc.WithResolvers(nodes), grpc.WithConnectParams(reconnect),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(serviceConfig),
		// By default, a request of more than 256 KiB is not retried.
		grpc.WithDefaultCallOptions(grpc.MaxRetryRPCBufferSize(64<<20), grpc.MaxCallRecvMsgSize(64<<20)),
		// Pings detect a frozen node. grpc-go allows no interval below 10 seconds.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}))
}
