// PID 1 of the container beside etcd. A container that ends makes the whole pod unready, and so does a restart by a probe. So
// this process stays, starts the daemon again, and reloads its configuration.
const { spawn } = require('node:child_process');
const { readFileSync } = require('node:fs');
const { get } = require('node:http');

const [port, configFile, ...words] = process.argv.slice(1);
const everyMs = 20_000;
const say = (msg) => process.stdout.write(`${JSON.stringify({ level: 'warn', time: new Date().toISOString(), msg })}\n`);
const read = () => {
  try {
    return readFileSync(configFile, 'utf8');
  } catch {
    return '';
  }
};
let daemon;
let config;
let silent = 0;
let stopping = false;

function start() {
  config = read();
  silent = 0;
  daemon = spawn(process.execPath, words, { stdio: 'inherit' });
  daemon.once('exit', (code, signal) => {
    daemon = undefined;
    if (stopping) process.exit(code ?? 1);
    say(`the daemon ended with ${signal ?? `exit code ${code}`} and starts again in 10 seconds`);
    setTimeout(() => stopping || start(), 10_000);
  });
}

// Without `fetch`, which would ask the proxy of the environment when NODE_USE_ENV_PROXY is set.
function probeHealth() {
  return new Promise((resolve) => {
    const options = { host: '127.0.0.1', port, path: '/healthz', agent: false, signal: AbortSignal.timeout(5_000) };
    const answered = (answer) => resolve(answer.resume().statusCode);
    get(options, answered).on('error', () => resolve(undefined));
  });
}

async function look() {
  if (daemon === undefined || stopping) return;
  if (read() !== config) {
    config = read();
    daemon.kill('SIGHUP');
  }
  silent = (await probeHealth()) === 200 ? 0 : silent + 1;
  if (silent < 3) return;
  say('the daemon does not answer on /healthz and is stopped');
  daemon?.kill('SIGKILL');
}

for (const signal of ['SIGTERM', 'SIGINT'])
  process.on(signal, () => {
    stopping = true;
    if (daemon === undefined) process.exit(0);
    daemon.kill('SIGTERM');
  });
start();
setInterval(() => void look(), everyMs);
