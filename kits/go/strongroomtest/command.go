package strongroomtest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The oldest version of the command that this package works with. An older module would ignore the name of
// its copy, and use another cluster.
const oldestMajor, oldestMinor = 0, 6

// How long a command may take, and how long a cluster may take to start or to stop.
const timeout = time.Minute

const failOnUnfired = "--fail-on-unfired"

// The variables that would lead a command to another cluster or user.
var foreign = []string{
	"STRONGROOM_HOME", "STRONGROOM_CONFIG", "STRONGROOM_ROLE", "STRONGROOM_PIN", "CLOUDHSM_ROLE", "CLOUDHSM_PIN",
}

// findProgram returns the path of the strongroom command, and checks its version.
func findProgram() (string, error) {
	advice := fmt.Sprintf("install Strongroom %d.%d or later (docs/start/install.md), "+
		"or set STRONGROOM_BIN_DIR to the directory that contains it", oldestMajor, oldestMinor)
	name := "strongroom"
	if directory := os.Getenv("STRONGROOM_BIN_DIR"); directory != "" {
		// Unlike filepath.Join, this keeps the slash after ".", so that LookPath doesn't search PATH.
		name = directory + string(filepath.Separator) + name
	}
	program, err := exec.LookPath(name)
	if err == nil {
		// The test may change its working directory.
		program, err = filepath.Abs(program)
	}
	if err != nil {
		return "", fmt.Errorf("%w; %s", err, advice)
	}

	version, err := output(newCommand(program, []string{"--version"}))
	if err != nil {
		return "", fmt.Errorf("%w; %s", err, advice)
	}
	var major, minor int
	_, err = fmt.Sscanf(string(version), "strongroom %d.%d", &major, &minor)
	if err != nil || major < oldestMajor || (major == oldestMajor && minor < oldestMinor) {
		return "", fmt.Errorf("%s has version %q; %s", program, bytes.TrimSpace(version), advice)
	}
	return program, nil
}

func newCommand(program string, arguments []string) *exec.Cmd {
	command := exec.Command(program, arguments...)
	command.Env = []string{}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); !slices.Contains(foreign, name) {
			command.Env = append(command.Env, variable)
		}
	}
	return command
}

// output runs a command, and returns its standard output.
func output(command *exec.Cmd) ([]byte, error) {
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	if err := command.Start(); err != nil {
		return nil, err
	}

	if err := withTimeout(command, command.Wait); err != nil {
		return nil, failure(command, err, stdout.Bytes(), stderr.Bytes())
	}
	return stdout.Bytes(), nil
}

// runProcess is a `strongroom run` that keeps its cluster until its standard input closes. The system closes
// that pipe when this process ends, so not even a killed test leaves a daemon behind.
type runProcess struct {
	command *exec.Cmd
	stdin   io.Closer
	stderr  bytes.Buffer
	// Whether the test has the option --fail-on-unfired.
	isStrict bool
}

// startRun starts a cluster, and decodes its description.
func startRun(program string, options []string, description any) (*runProcess, error) {
	process := &runProcess{isStrict: slices.Contains(options, failOnUnfired)}
	arguments := append([]string{"run"}, options...)
	if !process.isStrict {
		// With this option, `run` also lists the unfired faults of plans that the test has replaced.
		arguments = append(arguments, failOnUnfired)
	}

	command := newCommand(program, arguments)
	command.Stderr = &process.stderr
	stdin, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	process.command, process.stdin = command, stdin

	var line []byte
	err = withTimeout(command, func() error {
		// After a read error, the line is incomplete and can't be decoded.
		line, _ = bufio.NewReader(stdout).ReadBytes('\n')
		return decode(line, description)
	})
	if err != nil {
		_ = process.wait()
		return nil, failure(command, err, line, process.stderr.Bytes())
	}
	return process, nil
}

// stop removes the cluster, and returns the warnings of `run` and its list of unfired faults.
func (p *runProcess) stop() (messages []string, err error) {
	err = p.wait()
	for line := range strings.SplitSeq(p.stderr.String(), "\n") {
		isVerdict := strings.Contains(line, failOnUnfired+" fails the run")
		if line != "" && (p.isStrict || !isVerdict) {
			messages = append(messages, line)
		}
	}

	// Only --fail-on-unfired makes `run` exit with an error, and the test may not have asked for that.
	if err == nil || (!p.isStrict && p.command.ProcessState.Exited()) {
		return messages, nil
	}
	return messages, fmt.Errorf("`strongroom run` failed: %w", err)
}

func (p *runProcess) wait() error {
	p.stdin.Close()
	return withTimeout(p.command, p.command.Wait)
}

// withTimeout kills a running command if a function that waits for the command takes too long.
func withTimeout(command *exec.Cmd, wait func() error) error {
	timer := time.AfterFunc(timeout, func() { _ = command.Process.Kill() })
	err := wait()
	if !timer.Stop() {
		return fmt.Errorf("no response within %v, so it was killed", timeout)
	}
	return err
}

// decode decodes the member "data" of a command's output. After a failure, that member is the message.
func decode(output []byte, data any) error {
	return json.Unmarshal(output, &struct{ Data any }{data})
}

// failure describes a command that has failed. It leaves out the arguments, which may contain passwords.
func failure(command *exec.Cmd, err error, stdout, stderr []byte) error {
	var reason string
	if decode(stdout, &reason) != nil {
		reason = strings.TrimSpace(string(stderr) + string(stdout))
	}
	if reason == "" {
		reason = err.Error()
	}
	return fmt.Errorf("`strongroom %s` failed: %s", strings.Join(subcommand(command), " "), reason)
}

// subcommand returns the arguments before the first option.
func subcommand(command *exec.Cmd) []string {
	words := command.Args[1:]
	for i, word := range words {
		if i > 0 && strings.HasPrefix(word, "-") {
			return words[:i]
		}
	}
	return words
}
