# Keeps all processes running under gdb, since the call may come from a script's child or a server's worker.
set detach-on-fork off
set schedule-multiple on
set print inferior-events off
set print thread-events off
set pagination off
handle SIGPIPE nostop noprint pass
run
# gdb also stops when a child exits.
while $_thread == 0 && $_inferior != 1
  inferior 1
  if $_thread != 0
    continue
  end
end
if $_thread != 0
  backtrace 20
end
# Selects the caller, above the C library and Strongroom's. A gdb without Python keeps the innermost frame.
python
import signal
if gdb.selected_thread() and gdb.parse_and_eval("$_siginfo.si_signo") == int(signal.SIGTRAP):
    frame, libraries = gdb.newest_frame(), set()
    while frame.older() and len(libraries := libraries | {gdb.solib_name(frame.pc())}) <= 2:
        frame = frame.older()
    frame.select()
    gdb.execute("frame")
end
