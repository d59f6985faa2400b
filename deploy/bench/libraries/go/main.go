// The cases for Go: `PROGRAM ADDRESSES TEXT`. A program consists of this file and those of one client.
// ../cells.mjs describes the input.
package main

import (
	"fmt"
	"log"
	"os"
)

type run struct {
	name, jobs, output, text string
	count, bytes             int
}

func (r run) body(number int) string {
	start := number * r.bytes % (len(r.text) - r.bytes)
	return r.text[start : start+r.bytes]
}

func (r run) handlers() int {
	if r.name == "worker-1" {
		return 1
	}
	return 100
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	client := connect(os.Args[1])
	r := run{text: string(must(os.ReadFile(os.Args[2])))}
	for {
		if _, err := fmt.Scanln(&r.name, &r.count, &r.bytes, &r.jobs, &r.output); err != nil {
			return
		}
		perform(client, r)
		fmt.Println("done")
	}
}
