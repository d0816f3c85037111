// Package strongroomtest gives each test its own Strongroom cluster.
//
//	func TestSign(t *testing.T) {
//		t.Parallel()
//		cluster := strongroomtest.Start(t, "--nodes=3")
//		signer := newSigner(t, cluster.Module, cluster.TokenLabel, cluster.PIN)
//		cluster.Run("fault", "node", "stop", "0")
//		...
//	}
//
// The package needs the strongroom command, in PATH or in the directory that STRONGROOM_BIN_DIR names. The
// guide is docs/guides/go.md in Strongroom's source code.
package strongroomtest

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// Cluster is a running cluster. Its methods fail the test that started the cluster, so call them from that
// test's goroutine.
type Cluster struct {
	// Module is the path of a PKCS#11 module that uses this cluster, whatever the environment says.
	Module string
	// TokenLabel is the label of the cluster's token.
	TokenLabel string
	// Slot is the ID of the token's slot.
	Slot uint
	// PIN is the first crypto user's PIN, in the form "name:password".
	PIN string
	// AWSEndpoint is the URL of the AWS APIs. It is empty without the option --aws.
	AWSEndpoint string
	// Env has the variables of `strongroom run`, in the form "NAME=value", for programs that the test starts.
	Env []string

	t       testing.TB
	program string
	name    string
	home    string
}

// Start starts a cluster with options of `strongroom run`, such as "--seed=hsm.toml". The cluster is removed
// when the test ends, or when the process does. If the cluster can't start, the test fails.
func Start(t testing.TB, options ...string) *Cluster {
	t.Helper()
	program, err := findProgram()
	check(t, err)
	check(t, announce(t.Name()))
	trackFiles(options)

	var started struct {
		Cluster, Home, Module string
		Slot                  uint
		TokenLabel            string `json:"token_label"`
		AWSEndpoint           string `json:"aws_endpoint"`
		Environment           map[string]string
	}
	process, err := startRun(program, options, &started)
	check(t, err)
	c := &Cluster{
		TokenLabel:  started.TokenLabel,
		Slot:        started.Slot,
		PIN:         started.Environment["PKCS11_PIN"],
		AWSEndpoint: started.AWSEndpoint,
		t:           t,
		program:     program,
		name:        started.Cluster,
		home:        started.Home,
	}
	t.Cleanup(func() { c.stop(process) })

	for name, value := range started.Environment {
		c.Env = append(c.Env, name+"="+value)
	}
	slices.Sort(c.Env)
	c.Module, err = copyModule(started.Module, started.Home)
	check(t, err)
	return c
}

// Run runs a strongroom command on the cluster, such as Run("fault", "node", "stop", "0"), and returns the
// command's output. The command logs in as the officer or the first crypto user, whichever it needs.
func (c *Cluster) Run(arguments ...string) string {
	c.t.Helper()
	output, err := c.command("", arguments...)
	check(c.t, err)
	return string(output)
}

// LoadPlan replaces the fault plan. The plan is a TOML text with one or more [[fault]] tables.
func (c *Cluster) LoadPlan(plan string) {
	c.t.Helper()
	_, err := c.command(plan, "fault", "load", "-", "--cluster="+c.name)
	check(c.t, err)
}

// ClearPlan removes the fault plan, and ends all that the plan has caused.
func (c *Cluster) ClearPlan() {
	c.t.Helper()
	c.Run("fault", "clear", "--cluster="+c.name)
}

// FaultsHappened returns how often each fault of the current plan has fired, in the order of the plan.
func (c *Cluster) FaultsHappened() []int {
	c.t.Helper()
	var plan struct{ Faults []struct{ Happened int } }
	check(c.t, decode([]byte(c.Run("fault", "list", "--cluster="+c.name)), &plan))

	counts := make([]int, len(plan.Faults))
	for i, fault := range plan.Faults {
		counts[i] = fault.Happened
	}
	return counts
}

func (c *Cluster) command(input string, arguments ...string) ([]byte, error) {
	command := newCommand(c.program, arguments)
	command.Env = append(command.Env, "STRONGROOM_HOME="+c.home)
	command.Stdin = strings.NewReader(input)
	return output(command)
}

// stop removes the cluster, and logs what explains a failure or casts doubt on a pass.
func (c *Cluster) stop(process *runProcess) {
	if c.t.Failed() {
		c.logFailedCalls()
	}

	messages, err := process.stop()
	for _, message := range messages {
		c.t.Log(message)
	}
	if err != nil {
		c.t.Errorf("strongroomtest: %v", err)
	}
}

func (c *Cluster) logFailedCalls() {
	var calls struct{ Lines []string }
	output, err := c.command("", "trace", "errors", "--cluster="+c.name)
	if err == nil {
		err = decode(output, &calls)
	}

	if err != nil {
		c.t.Logf("the cluster's failed calls can't be listed: %v", err)
	} else if len(calls.Lines) > 0 {
		c.t.Logf("the cluster's last failed calls:\n%s", strings.Join(calls.Lines, "\n"))
	}
}

// copyModule copies the module into a cluster's data directory. A process loads a file only once, so each
// cluster needs its own. Under this name, the module reads the client.toml beside it.
func copyModule(module, home string) (string, error) {
	path := filepath.Join(home, "strongroom-bound"+filepath.Ext(module))
	if err := copyFile(module, path); err != nil {
		return "", fmt.Errorf("the module can't be copied: %w", err)
	}

	const executable = 1
	if syscall.Access(path, executable) != nil {
		return "", fmt.Errorf("the module can't be loaded from %s, which is mounted with noexec; "+
			"set TMPDIR to another directory", filepath.Dir(home))
	}
	return path, nil
}

func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	if _, err := io.Copy(target, source); err != nil {
		target.Close()
		return err
	}
	return target.Close()
}

// announce tells `strongroom explore`, if that runs this process, which test makes the next calls.
func announce(test string) error {
	path := os.Getenv("STRONGROOM_TRACE")
	if path == "" || os.Getenv("STRONGROOM_EXPLORE") == "" {
		return nil
	}

	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("the test's name can't be written to STRONGROOM_TRACE: %w", err)
	}
	defer file.Close()
	// Other processes append to the file, too. The encoder writes its line at once.
	return json.NewEncoder(file).Encode(map[string]string{"test": test})
}

// trackFiles makes `go test` run the test again when a seed file or a plan changes. Go's cache only knows the
// files that this process opens. Opening the directory also covers the key files beside a seed file.
func trackFiles(options []string) {
	for _, option := range options {
		if strings.HasPrefix(option, "--") {
			_, option, _ = strings.Cut(option, "=")
		}
		if info, err := os.Stat(option); err == nil && info.Mode().IsRegular() {
			_, _ = os.ReadDir(filepath.Dir(option))
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("strongroomtest: %v", err)
	}
}
