package strongroomtest

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	firing  = `fault = [{ clock = "+1h" }]`
	unfired = `fault = [{ function = "C_Sign", return = "CKR_DEVICE_ERROR" }]`
)

// recorder is a test whose log and failure can be checked.
type recorder struct {
	testing.TB
	log      string
	failed   bool
	cleanups []func()
}

func (r *recorder) Cleanup(cleanup func())            { r.cleanups = append(r.cleanups, cleanup) }
func (r *recorder) Failed() bool                      { return r.failed }
func (r *recorder) Log(values ...any)                 { r.log += fmt.Sprintln(values...) }
func (r *recorder) Logf(format string, values ...any) { r.Log(fmt.Sprintf(format, values...)) }

func (r *recorder) Errorf(format string, values ...any) {
	r.Logf(format, values...)
	r.failed = true
}

func (r *recorder) Fatalf(format string, values ...any) {
	r.Errorf(format, values...)
	runtime.Goexit()
}

// expect runs a test, and checks whether it fails and what it logs. It returns the log.
func expect(t *testing.T, fails bool, logged string, test func(testing.TB)) string {
	t.Helper()
	r := &recorder{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		test(r)
	}()
	<-done
	for _, cleanup := range r.cleanups {
		cleanup()
	}

	if r.failed != fails || !strings.Contains(r.log, logged) {
		t.Errorf("want failed = %v and %q, got failed = %v and:\n%s", fails, logged, r.failed, r.log)
	}
	return r.log
}

func write(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	check(t, os.WriteFile(path, []byte(content), 0o700))
	return path
}

func TestParallelClustersHaveTheirOwnPlans(t *testing.T) {
	for i := range 4 {
		plan, want := firing, []int{1}
		if i%2 == 1 {
			plan, want = unfired, []int{0}
		}

		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			c := Start(t, "--nodes=1", "--cluster=other")
			c.LoadPlan(plan)
			if got := c.FaultsHappened(); !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			c.ClearPlan()
			if got := c.FaultsHappened(); len(got) != 0 {
				t.Errorf("got %v without a plan", got)
			}
		})
	}
}

func TestSeedFileSetsTheTokenAndItsKeys(t *testing.T) {
	seed := write(t, "hsm.toml", `[[token]]
		label = "My Token"
		pin = "1234-secret"
		keys = [{ label = "web", type = "aes:32" }]`)
	c := Start(t, "--seed", seed)

	if c.TokenLabel != "My Token" || !strings.HasSuffix(c.PIN, "1234-secret") {
		t.Errorf("got the label %q and the PIN %q", c.TokenLabel, c.PIN)
	}
	if keys := c.Run("key", "list"); !strings.Contains(keys, `"web"`) {
		t.Errorf("got the keys %s", keys)
	}
}

func TestSlotHasAllBitsUnderCloudHSM(t *testing.T) {
	c := Start(t, "--profile=cloudhsm")
	if c.Slot < 1<<31 || !slices.Contains(c.Env, fmt.Sprint("STRONGROOM_SLOT=", c.Slot)) {
		t.Errorf("got the slot %d, and the variables %v", c.Slot, c.Env)
	}
}

func TestAWSEndpointAnswers(t *testing.T) {
	request, err := http.NewRequest("POST", Start(t, "--aws").AWSEndpoint, strings.NewReader("{}"))
	check(t, err)
	request.Header.Set("X-Amz-Target", "TrentService.ListKeys")
	request.Header.Set("Content-Type", "application/x-amz-json-1.1")

	response, err := (&http.Client{Timeout: timeout}).Do(request)
	check(t, err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), `"Keys"`) {
		t.Errorf("got %s", body)
	}
}

func TestVariablesOfAnotherClusterAreIgnored(t *testing.T) {
	for _, name := range foreign {
		t.Setenv(name, "/nonexistent")
	}
	Start(t, "--nodes=1").Run("key", "list")
}

func TestUnfiredFaultIsLoggedOrFails(t *testing.T) {
	test := func(options ...string) func(testing.TB) {
		return func(t testing.TB) {
			c := Start(t, options...)
			c.LoadPlan(unfired)
			c.LoadPlan(firing)
		}
	}

	if log := expect(t, false, "never fired", test()); strings.Contains(log, failOnUnfired) {
		t.Errorf("the log names an option that the test doesn't have:\n%s", log)
	}
	expect(t, true, "1 fault didn't fire", test(failOnUnfired))
	expect(t, false, "", func(t testing.TB) { Start(t, failOnUnfired).LoadPlan(firing) })
}

func TestFailedTestLogsTheFailedCallsButNoPassword(t *testing.T) {
	log := expect(t, true, "C_Login returned CKR_PIN_INCORRECT", func(t testing.TB) {
		Start(t).Run("login", "--username=app", "--role=crypto-user", "--password=a-wrong-one")
	})
	if strings.Contains(log, "a-wrong-one") {
		t.Errorf("the log has the password:\n%s", log)
	}
}

func TestInvalidInputFailsWithTheReason(t *testing.T) {
	expect(t, true, "--no-such-option", func(t testing.TB) { Start(t, "--no-such-option") })
	expect(t, true, "missing.toml", func(t testing.TB) { Start(t, "--seed=missing.toml") })
	expect(t, true, "C_Nothing", func(t testing.TB) { Start(t).LoadPlan(`fault = [{ function = "C_Nothing" }]`) })
}

func TestMissingOrOldCommandFailsWithAdvice(t *testing.T) {
	const advice = "install Strongroom 0.6 or later"
	start := func(t testing.TB) { Start(t) }

	t.Setenv("STRONGROOM_BIN_DIR", filepath.Dir(write(t, "strongroom", "#!/bin/sh\necho strongroom 0.5.0\n")))
	expect(t, true, `"strongroom 0.5.0"; `+advice, start)

	t.Setenv("STRONGROOM_BIN_DIR", t.TempDir())
	expect(t, true, advice, start)

	t.Setenv("STRONGROOM_BIN_DIR", "")
	t.Setenv("PATH", t.TempDir())
	expect(t, true, advice, start)
}

func TestKilledProcessLeavesNoCluster(t *testing.T) {
	if os.Getenv("HOLD_CLUSTER") != "" {
		fmt.Println(Start(t).Module)
		time.Sleep(timeout)
		return
	}

	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "HOLD_CLUSTER=1")
	stdout, err := child.StdoutPipe()
	check(t, err)
	check(t, child.Start())
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	module := strings.TrimSpace(line)
	_, err = os.Stat(module)
	_ = child.Process.Kill()
	_ = child.Wait()
	check(t, err)

	// The daemon deletes its data directory when it ends.
	for deadline := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(filepath.Dir(module)); os.IsNotExist(err) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s is still there", filepath.Dir(module))
		}
	}
}
