// Commits with pgx, and finds out the outcome if the answer is lost. Needs ../lost_commit.sql.
//
// Try it: go run . CONNECTION_STRING "INSERT INTO orders VALUES (1)"
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

// OutcomeUnknownError means that the transaction may have been committed. Do not repeat it. Call Outcome later.
type OutcomeUnknownError struct{ Token string }

func (e *OutcomeUnknownError) Error() string {
	return "the outcome of transaction " + e.Token + " is unknown"
}

// Commit commits the transaction. After any error but OutcomeUnknownError, it was not committed.
func Commit(ctx context.Context, tx pgx.Tx, connString string) error {
	var token *string
	if err := tx.QueryRow(ctx, "SELECT lost_commit.token()").Scan(&token); err != nil {
		return err
	}
	err := tx.Commit(ctx)
	if err == nil || token == nil {
		return err
	}
	// The commit may have failed because ctx ended, so the question gets its own deadline.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	switch Outcome(ctx, connString, *token) {
	case "committed":
		return nil
	case "aborted":
		return err
	default:
		return &OutcomeUnknownError{*token}
	}
}

// Outcome returns "committed", "aborted" or "unknown". It waits for a new primary and for the end of the transaction.
func Outcome(ctx context.Context, connString, token string) string {
	for {
		verdict, err := ask(ctx, connString, token)
		if err != nil {
			log.Printf("asking again: %v", err)
		} else if verdict != "in progress" {
			return verdict
		}
		select {
		case <-ctx.Done():
			return "unknown"
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func ask(ctx context.Context, connString, token string) (verdict string, err error) {
	conn, err := pgx.Connect(ctx, connString)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, "SELECT lost_commit.outcome($1)", token).Scan(&verdict)
	return verdict, err
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := pgx.Connect(ctx, os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)
	tx, err := conn.Begin(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := tx.Exec(ctx, os.Args[2]); err != nil {
		log.Fatal(err)
	}
	var unknown *OutcomeUnknownError
	switch err := Commit(ctx, tx, os.Args[1]); {
	case err == nil:
		fmt.Println("committed")
	case errors.As(err, &unknown):
		fmt.Println("unknown")
	default:
		fmt.Println("aborted")
	}
}
