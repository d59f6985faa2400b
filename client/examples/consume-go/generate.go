package main

// The .proto files name no Go package, so the options starting with M assign one.
//go:generate protoc --proto_path=../../../proto --go_out=. --go-grpc_out=. --go_opt=module=consume,Mmillstream/v1/common.proto=consume/pb,Mmillstream/v1/delivery_service.proto=consume/pb --go-grpc_opt=module=consume,Mmillstream/v1/common.proto=consume/pb,Mmillstream/v1/delivery_service.proto=consume/pb millstream/v1/common.proto millstream/v1/delivery_service.proto
