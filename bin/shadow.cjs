'use strict';
// This file uses old syntax, because an old Node version runs it to start a newer one.
var childProcess = require('child_process');
var fs = require('fs');

// SIGUSR1 is reserved for the Node debugger.
var FORWARDED = ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP', 'SIGUSR2'];

/** Runs another Node binary as a child process. Shares the standard streams, forwards signals, and exits as the child does. */
module.exports = function shadow(node, args) {
  var child = childProcess.spawn(node, args, { stdio: 'inherit' });
  FORWARDED.forEach(function (signal) {
    process.on(signal, function () {
      if (!(fromTerminal(signal) && inForeground())) child.kill(signal);
    });
  });
  child.on('error', function (error) {
    process.stderr.write('cannot run ' + node + ': ' + error.message + '\n');
    process.exit(1);
  });
  child.on('exit', function (code, signal) {
    if (signal === null) process.exit(code);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
};

function fromTerminal(signal) {
  return signal === 'SIGINT' || signal === 'SIGQUIT';
}

/**
 * Returns whether this process is in the terminal's foreground process group. If so, the child receives Ctrl-C
 * directly. Forwarding it would deliver a second Ctrl-C, which means "stop immediately". Without /proc (macOS), a TTY
 * on stdin counts as foreground.
 */
function inForeground() {
  try {
    // proc(5): after the command in parentheses come state, ppid, pgrp, session, tty_nr, tpgid.
    var fields = fs.readFileSync('/proc/self/stat', 'utf8').split(') ').pop().split(' ');
    return fields[2] === fields[5];
  } catch (error) {
    return process.stdin.isTTY;
  }
}
