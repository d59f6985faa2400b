package main

//go:generate sh -c "protoc --proto_path=../../../proto --go_out=module=millstream:. --go-grpc_out=module=millstream:. ../../../proto/millstream/v1/*.proto"
//go:generate cp ../../../proto/service_config.json pb/
