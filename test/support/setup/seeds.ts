/** Property tests use the same values in every run, so that failures are reproducible. */
import fc from 'fast-check';

fc.configureGlobal({ seed: 20_261_122 });
