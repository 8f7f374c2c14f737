// Runs a command as a Job, and prints each line once, also if servers die.
//
// Usage: run_job CREDENTIALS KEY PROGRAM [ARGUMENT...]
// docs/use/grpc.md says how to get the credentials and the module bosun.dev/proto.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	api "bosun.dev/proto/bosun/api/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// login is the file from `bosun invite program`.
type login struct {
	Servers               []string
	ServerName, CA, Token string
}

// follow prints the output that one server sends, and keeps the position in the request.
func follow(login login, server string, request *api.RunJobRequest) (*api.JobResult, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(login.CA))
	secure := credentials.NewTLS(&tls.Config{RootCAs: roots, ServerName: login.ServerName})
	// A machine that loses power does not close its connections.
	pings := keepalive.ClientParameters{Time: 10 * time.Second}
	connection, err := grpc.Dial(server, grpc.WithTransportCredentials(secure), grpc.WithKeepaliveParams(pings))
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	call := metadata.AppendToOutgoingContext(context.Background(), "authorization", "Bearer "+login.Token)
	events, err := api.NewJobsClient(connection).Run(call, request)
	if err != nil {
		return nil, err
	}
	for {
		event, err := events.Recv()
		if err != nil || event.GetResult() != nil {
			return event.GetResult(), err
		}
		request.Cursor = event.Cursor
		fmt.Print(event.GetOutput().GetText())
		if gap := event.GetGap(); gap != nil {
			log.Print(gap.Message)
		}
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: run_job CREDENTIALS KEY PROGRAM [ARGUMENT...]")
	}
	var login login
	file, err := os.ReadFile(os.Args[1])
	if err != nil || json.Unmarshal(file, &login) != nil || len(login.Servers) == 0 {
		log.Fatalf("%s is no file from `bosun invite program`", os.Args[1])
	}
	command := &api.RunJobRequest_Command{Command: &api.JobCommand{Args: os.Args[3:]}}
	request := &api.RunJobRequest{Key: os.Args[2], Work: command}
	for attempt := 0; ; attempt++ {
		result, err := follow(login, login.Servers[attempt%len(login.Servers)], request)
		switch {
		case status.Code(err) == codes.Unavailable:
			log.Print("trying again: ", err)
			time.Sleep(500 * time.Millisecond)
		case err != nil:
			log.Fatal(err)
		case result.Outcome != api.JobResult_COMPLETE:
			log.Fatal(result.Outcome, ": ", result.Message)
		default:
			return
		}
	}
}
