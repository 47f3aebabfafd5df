/**
 * Orders the test files. Those whose binaries are set up run first, while setup builds the others. Long files come
 * before short ones, so that none runs alone at the end.
 */
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { expandPrograms, declaredPrograms } from '../programs.ts';
import { readManifest, usable } from '../setup/find.cjs';
import { MODES } from '../setup/table.cjs';
import { readDurations } from './durations.ts';

/** This duration is assumed for a file that has no recorded duration, because it is new or short. */
const DEFAULT_DURATION_SECONDS = 10;

export class TestSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const programs = readManifest();
    const seconds = readDurations();
    const ranked = (await super.sort(files)).map((file) => {
      const path = relative(file.project.vitest.config.root, file.moduleId);
      const text = readFileSync(file.moduleId, 'utf8');
      const missing = expandPrograms(declaredPrograms(text)).filter((name) => !usable(programs[name]));
      return {
        file,
        clusterUse: file.project.name === 'nodes' ? clusterUseOf(text) : 0,
        // Setup builds the binaries in this order.
        wait: Math.max(-1, ...missing.map((name) => MODES.test.indexOf(name))),
        seconds: seconds[path] ?? DEFAULT_DURATION_SECONDS,
      };
    });
    return ranked.toSorted((a, b) => a.clusterUse - b.clusterUse || a.wait - b.wait || b.seconds - a.seconds).map(({ file }) => file);
  }
}

/** Test nodes are idle until a file needs the cluster, and need a reset only after a file that changes more than workloads. */
function clusterUseOf(text: string): number {
  if (text.includes('useCluster()')) return 2;
  return text.includes('useCluster(') ? 1 : 0;
}
