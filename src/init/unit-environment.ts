/** Reads the environment variables and the credentials that the files of a unit give to its process. */
import { hostname } from 'node:os';
import { basename, resolve } from 'node:path';
import { readText } from '../platform/instances/files.ts';
import { parseEnvironmentFile, serviceDirectives, splitWords, withSpecifiers } from '../platform/instances/unit-files.ts';
import type { Variables } from '../util/net/environment.ts';

export const ENVIRONMENT_FILE = '/etc/etcd-warden/environment';

export interface UnitEnvironment {
  /** The values as the service gets them. */
  readonly inside: Variables;
  /** The same for a process outside the service: the path of a credential is replaced with that of its source. */
  readonly outside: Variables;
  /** The source files, by credential name. They need not exist. */
  readonly credentials: ReadonlyMap<string, string>;
  /** The environment files that exist. */
  readonly files: readonly string[];
}

export function credentialsDirectoryOf(unit: string): string {
  return `/run/credentials/${unit}`;
}

/** @param texts the unit and its drop-ins, in the order in which systemd applies them */
export async function readUnitEnvironment(unit: string, texts: readonly string[]): Promise<UnitEnvironment> {
  const directives = serviceDirectives(texts);
  const host = { name: hostname(), machineId: undefined };
  const valuesOf = (name: string): string[] => (directives.get(name) ?? []).map((value) => withSpecifiers(value, unit, host));

  const credentials = new Map<string, string>();
  for (const value of valuesOf('LoadCredential')) {
    const [name = '', source = name] = value.split(/:(.*)/s);
    credentials.set(name, resolve('/etc/credstore', source));
  }

  const inside: Record<string, string> = {};
  for (const assignment of valuesOf('Environment').flatMap(splitWords)) {
    const [name = '', value = ''] = assignment.split(/=(.*)/s);
    inside[name] = value;
  }
  const files: string[] = [];
  for (const path of valuesOf('EnvironmentFile').map((value) => value.replace(/^-/, ''))) {
    const text = await readText(path);
    if (text === undefined) continue;
    files.push(path);
    for (const [name, value] of parseEnvironmentFile(text)) inside[name] = value;
  }
  for (const name of valuesOf('UnsetEnvironment').flatMap(splitWords)) delete inside[name];

  const outside = { ...inside };
  for (const [name, value] of Object.entries(inside)) {
    if (value.startsWith(`${credentialsDirectoryOf(unit)}/`)) outside[name] = credentials.get(basename(value)) ?? value;
  }
  return { inside, outside, credentials, files };
}
