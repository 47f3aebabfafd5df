/** Encodes the facts about a data directory as a single argument, which a plan on another host accepts with `--survivor`. */
import { hostname } from 'node:os';
import { usageError } from '../../errors.ts';
import { refuseControlCharacters } from '../build/control-characters.ts';
import { pushAll } from '../../util/arrays.ts';
import { orUndefined } from '../../util/fallback.ts';
import type { DataSource } from './types.ts';

const FIELDS = ['name', 'host', 'place', 'memberId', 'clusterId', 'term', 'index', 'revision', 'waiting', 'uncommitted', 'time'] as const;

export function formatSurvivorArg(source: Omit<DataSource, 'kind' | 'place'>, dataDir: string): string {
  const facts = { ...source, place: dataDir, host: hostname() };
  return FIELDS.flatMap((field) => (facts[field] === undefined ? [] : [`${field}=${encoded(String(facts[field]))}`])).join(',');
}

/** @throws WardenError `usage` */
export function parseSurvivorArg(text: string): DataSource {
  const values = new Map(
    text.split(',').map((part): [string, string] => {
      const at = part.indexOf('=');
      return [part.slice(0, Math.max(at, 0)).trim(), decoded(part.slice(at + 1).trim())];
    }),
  );
  const [name, location, host] = [values.get('name'), values.get('place'), values.get('host')];
  const numbers = ['term', 'index', 'revision'].map((field) => values.get(field) ?? '');
  pushAll(
    numbers,
    ['waiting', 'uncommitted'].flatMap((field) => values.get(field) ?? []),
  );
  if (name === undefined || location === undefined || host === undefined || !numbers.every((value) => /^\d{1,20}$/.test(value)))
    throw usageError(
      `--survivor ${JSON.stringify(text)} is not a valid data directory summary from another host`,
      'run `etcd-warden restore --from-data-dir DIR --preview` on that host, and copy the entire value after --survivor',
    );
  for (const value of [name, location, host]) refuseControlCharacters(value, 'in --survivor,');
  return {
    kind: 'disk',
    name,
    place: location,
    host,
    memberId: values.get('memberId'),
    clusterId: values.get('clusterId'),
    term: values.get('term'),
    index: values.get('index'),
    revision: values.get('revision'),
    waiting: Number(values.get('waiting') ?? 0),
    uncommitted: values.has('uncommitted') ? Number(values.get('uncommitted')) : undefined,
    time: values.get('time'),
    doubts: [],
  };
}

/** Also escapes the characters that a shell would interpret. */
function encoded(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*~]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}

function decoded(text: string): string {
  return orUndefined(() => decodeURIComponent(text)) ?? text;
}
