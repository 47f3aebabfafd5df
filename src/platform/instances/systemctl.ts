/** Asks systemd how it has loaded a unit. That can differ from the files until `systemctl daemon-reload`. */
import { runTool } from '../start/tools.ts';
import type { Service } from './unit-files.ts';
import { splitWords } from './unit-syntax.ts';

export interface LoadedUnit {
  /** Undefined if systemd has no such unit, or if it is masked. */
  readonly service: Service | undefined;
  readonly active: boolean | undefined;
  /** The files have changed since systemd read them. */
  readonly isStale: boolean;
}

const PROPERTIES =
  'LoadState,ActiveState,NeedDaemonReload,ExecStart,Environment,EnvironmentFiles,WorkingDirectory,RootDirectory,RootImage,BindPaths,StateDirectory,Type';

/** @returns undefined if systemd does not run or does not respond */
export async function showUnit(unit: string, signal: AbortSignal): Promise<LoadedUnit | undefined> {
  const { stdout: output } = await runTool(['systemctl', 'show', unit, '--no-pager', `--property=${PROPERTIES}`], signal);
  const lines = output.split('\n');
  const valuesOf = (name: string): string[] =>
    lines.flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) || [] : []));
  const [[loadState], [activeState]] = [valuesOf('LoadState'), valuesOf('ActiveState')];
  // The arguments are joined with spaces, without quotes. The first is the process name, which can differ from the path.
  const [, path, argv] = /^ExecStart=\{ (?:path=(.*?) ; )?argv\[\]=([^]*?) ; ignore_errors=/m.exec(output) ?? [];
  // In a chroot, systemctl prints a notice and exits with 0.
  if (loadState === undefined && argv === undefined) return undefined;
  const [name = '', ...args] = argv?.split(' ') ?? [];
  return {
    active: activeState === undefined ? undefined : !['inactive', 'failed'].includes(activeState),
    isStale: valuesOf('NeedDaemonReload')[0] === 'yes',
    service: ['not-found', 'masked'].includes(loadState ?? '')
      ? undefined
      : {
          argv: argv === undefined ? [] : [path ?? name, ...args],
          expands: true,
          environment: valuesOf('Environment').flatMap(splitWords),
          environmentFiles: valuesOf('EnvironmentFiles').map((line) =>
            line.replace(/^(.*) \(ignore_errors=(\w+)\)$/, (_, file: string, ignored) => (ignored === 'yes' ? `-${file}` : file)),
          ),
          wordsOf: (name) => (name === 'WorkingDirectory' ? valuesOf(name) : valuesOf(name).flatMap(splitWords)),
        },
  };
}

/** Lists the instances of a template that were started without being enabled. */
export async function listLoadedInstances(template: string, signal: AbortSignal): Promise<string[]> {
  const { stdout: output } = await runTool(
    ['systemctl', 'list-units', '--all', '--plain', '--no-legend', '--no-pager', template.replace('@', '@*')],
    signal,
  );
  return output.match(/^\S+@\S+\.service\b/gm) ?? [];
}
