/**
 * A fake `systemctl` and `journalctl` that stop, start and show real etcd processes. The real tools need a running
 * systemd, which containers lack.
 */
import { once } from 'node:events';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import type { Cluster } from './etcd/cluster.ts';
import type { Member } from './etcd/member.ts';
import { initialClusterOf, joinFlags } from './etcd/member-replacement.ts';

export interface FakeUnit {
  readonly unit: string;
  readonly environmentFile: string;
}

export interface FakeSystemd extends AsyncDisposable {
  /** The directory to prepend to PATH. */
  readonly bin: string;
  /** Creates a unit for a member. Its settings come from an environment file such as an operator would write. */
  unit(cluster: Cluster, member: Member, flags?: readonly string[], name?: string): FakeUnit;
  /** Returns the command line of each call. */
  calls(): readonly string[];
}

export async function fakeSystemd(directory: string): Promise<FakeSystemd> {
  const bin = join(directory, 'bin');
  mkdirSync(bin, { recursive: true });
  const units = new Map<string, (argv: readonly string[]) => Promise<Reply>>();
  const calls: string[] = [];
  const server = await startServer(async (argv) => {
    calls.push(argv.join(' '));
    const respond = [...units].find(([name]) => argv.includes(name) || argv.includes(name.replace(/\.service$/, '')))?.[1];
    return respond === undefined ? { code: 4, out: 'LoadState=not-found\n' } : respond(argv);
  });
  const { port } = server.address() as { port: number };
  for (const name of ['systemctl', 'journalctl']) {
    writeFileSync(join(bin, name), clientScript(name, port));
    chmodSync(join(bin, name), 0o755);
  }
  return {
    bin,
    calls: () => calls,
    unit(cluster, member, flags = [], name = `etcd-${units.size + 1}`) {
      const unit = `${name}.service`;
      const environmentFile = join(directory, `${unit}.env`);
      writeFileSync(
        environmentFile,
        `# etcd\nETCD_NAME="${member.name}"\nETCD_INITIAL_ADVERTISE_PEER_URLS="${member.peer}"\nETCD_INITIAL_CLUSTER="${initialClusterOf(cluster)}"\n# joins only with existing\nETCD_INITIAL_CLUSTER_STATE="new"\nETCD_HEARTBEAT_INTERVAL=100\n`,
      );
      units.set(unit, (argv) => runUnitCommand(argv, environmentFile, cluster, member, flags));
      return { unit, environmentFile };
    },
    [Symbol.asyncDispose]: async () => void server.close(),
  };
}

interface Reply {
  readonly code: number;
  readonly out: string;
}

async function runUnitCommand(
  [tool, subcommand]: readonly string[],
  environmentFile: string,
  cluster: Cluster,
  member: Member,
  flags: readonly string[],
): Promise<Reply> {
  const running = member.running();
  switch (tool === 'journalctl' ? 'log' : subcommand) {
    case 'log':
      return { code: 0, out: member.output() };
    case 'is-active':
      return running ? { code: 0, out: 'active\n' } : { code: 3, out: 'inactive\n' };
    case 'stop':
      if (running) await member.kill('SIGTERM');
      return { code: 0, out: '' };
    case 'restart':
    case 'start': {
      if (running && subcommand === 'start') return { code: 0, out: '' };
      // Only SIGKILL stops a paused process, and systemd eventually sends it too.
      if (running) await member.kill('SIGKILL');
      const environment = Object.fromEntries(
        [...readFileSync(environmentFile, 'utf8').matchAll(/^(ETCD_\w+)="?([^"\n]*)"?$/gm)].map(([, name, value]) => [name!, value!]),
      );
      await member.restart({ flags: joinFlags(cluster, environment, flags), wait: false });
      return { code: 0, out: '' };
    }
    case 'show':
      return {
        code: 0,
        out: `LoadState=loaded\nExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd --data-dir=${member.dataDir} ; ignore_errors=no ; start_time=[n/a] ; stop_time=[n/a] ; pid=0 ; code=(null) ; status=0/0 }\nEnvironment=ETCD_LOG_LEVEL=info\nEnvironmentFiles=${environmentFile} (ignore_errors=no)\n`,
      };
    default:
      return { code: 0, out: '' };
  }
}

/**
 * The script sends its argument count and arguments, and receives an exit code and output. It uses Bash because the
 * product calls it often and Node starts slowly.
 */
function clientScript(name: string, port: number): string {
  return `#!/bin/bash
exec 3<>/dev/tcp/127.0.0.1/${port} || exit 1
printf '%s\\0' $(($# + 1)) ${name} "$@" >&3
read -r code <&3 || exit 1
/bin/cat <&3
exit "$code"
`;
}

async function startServer(respond: (argv: readonly string[]) => Promise<Reply>): Promise<Server> {
  const server = createServer((socket) => {
    let received = '';
    // The product kills a command that takes too long.
    socket.on('error', () => undefined);
    socket.setEncoding('utf8').on('data', (text: string) => {
      const [count, ...argv] = (received += text).split('\0').slice(0, -1);
      if (argv.length !== Number(count)) return;
      respond(argv).then(
        ({ code, out }) => socket.end(`${code}\n${out}`),
        (error: Error) => socket.end(`1\n${error.message}`),
      );
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}
