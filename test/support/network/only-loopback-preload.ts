/** Guards a child process that is started with `--import`. */
import { allowOnlyLoopback } from './only-loopback.ts';

allowOnlyLoopback();
