/** The test data of k8s.io/api: one object of each kind, with every field set. */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Json } from '../../../src/kubernetes/types.ts';
import { program } from '../../../tools/programs.ts';
import { run } from '../processes.ts';

export interface Sample {
  /** Such as `apps.v1.Deployment`. */
  readonly name: string;
  /** The value that an API server stores in etcd. */
  readonly stored: Buffer;
  readonly json: Json;
  /** As kubectl prints it. */
  readonly yaml: string;
}

export async function readSamples(): Promise<Sample[]> {
  const directory = (await run(program('kubernetes-samples'), [])).trim();
  const names = readdirSync(directory).flatMap((file) => (file.endsWith('.pb') ? basename(file, '.pb') : []));
  const read = (file: string): Buffer => readFileSync(join(directory, file));
  return names.map((name) => ({
    name,
    stored: read(`${name}.pb`),
    json: JSON.parse(read(`${name}.json`).toString()) as Json,
    yaml: read(`${name}.yaml`).toString(),
  }));
}
