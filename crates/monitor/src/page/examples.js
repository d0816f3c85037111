// The examples in the editor's menu. A test loads each, and checks that those of docs/guides/faults.md are among them.

export const EXAMPLES = [
  {
    title: "An HSM is lost during a handshake",
    summary: "Node 0 stops at the 100th signature, and the client retries it on another node.",
    plan: `[[fault]]
function = "C_Sign"
nth = 100
stop = 0
`,
  },
  {
    title: "A pool keeps a dead session",
    summary: "The second use of a session fails, so a pool must discard the session.",
    plan: `[[fault]]
function = "C_SignInit"
nth = 2
return = "CKR_SESSION_HANDLE_INVALID"
`,
  },
  {
    title: "Idle sessions time out",
    summary: "A session expires after 30 seconds without a call, so a pool must check or replace old sessions.",
    plan: `[[fault]]
idle = "30s"
forget = "sessions"
`,
  },
  {
    title: "The HSM restarts while a server is running",
    summary: "The token is gone for a second, and idle workers lose their sessions, too.",
    plan: `[[fault]]
remove_token = true
for = "1s"
`,
  },
  {
    title: "A retry loop hits the rate limit",
    summary: "Each node makes five signatures per second, and responds to further calls with \"busy\".",
    plan: `[[fault]]
function = "C_Sign"
rate = 5
`,
  },
  {
    title: "The response to a key generation is lost",
    summary: "The application gets an error although the key exists, so a retry creates a second key.",
    plan: `[[fault]]
function = "C_GenerateKeyPair"
drop = "after"
times = 1
`,
  },
  {
    title: "A key is on one node only",
    summary: "Node 1 doesn't have the key tls, so every other signature fails.",
    plan: `[[fault]]
function = "C_Sign"
key = "tls"
node = 1
forget = "key"
`,
  },
  {
    title: "Users differ after an outage",
    summary: "With the cloudhsm profile, node 1 misses the users that you create while it's disconnected.",
    plan: `[[fault]]
disconnect = 1
`,
  },
  {
    title: "There are no sessions left",
    summary: "The third C_OpenSession fails, so the application must continue with the sessions that it has.",
    plan: `[[fault]]
nth = 3
full = "sessions"
`,
  },
  {
    title: "A backup can't be restored",
    summary: "One byte of the newest backup is permanently corrupted, which strongroom backup verify detects.",
    plan: `[[fault]]
damage = "backup"
`,
  },
  {
    title: "The token is removed while it signs",
    summary: "The second signature closes all sessions, and the token is back half a second later.",
    plan: `[[fault]]
function = "C_Sign"
nth = 2
remove_token = true
for = "500ms"
`,
  },
  {
    title: "The clock jumps past the expiry of a quorum token",
    summary: "The clock is an hour ahead, so the approvers must sign a new token.",
    plan: `[[fault]]
clock = "+1h"
`,
  },
  {
    title: "A user is locked out",
    summary: "Two logins fail with CKR_PIN_INCORRECT, and all later logins fail with CKR_PIN_LOCKED.",
    plan: `[[fault]]
function = "C_Login"
nth = [1, 2]
return = "CKR_PIN_INCORRECT"

[[fault]]
function = "C_Login"
return = "CKR_PIN_LOCKED"
`,
  },
  {
    title: "A signature begins with zero",
    summary: "No call fails, but each ECDSA signature contains a number with a leading zero, which format conversions must handle.",
    plan: `[[fault]]
answer = "leading-zero"
`,
  },
  {
    title: "The HSM restarts",
    summary: "At the next signature, all processes lose their sessions and their login.",
    plan: `[[fault]]
function = "C_Sign"
nth = 1
forget = "sessions"
`,
  },
  {
    title: "KMS throttles",
    summary: "Every attempt of every third KMS call fails.",
    plan: `[[fault]]
function = "kms:*"
every = 3
return = "ThrottlingException"
`,
  },
  {
    title: "The network is slow",
    summary: "Half of the signatures wait more than 20 ms, and one in a hundred more than 500 ms.",
    plan: `[[fault]]
function = "C_Sign"
delay = { median = "20ms", p99 = "500ms" }
`,
  },
];
