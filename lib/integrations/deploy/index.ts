/** Everything that applications import from `tribeline/deploy`. */

export {
  type DeployedFile,
  type Deployer,
  type DeployerEvents,
  type DeployOptions,
  type DeployProblem,
  startDeployer,
} from './deployer.js'
export type { DeployKey } from './keys.js'
export { DeployRefusedError } from './manifest.js'
export { type SignOptions, signFile } from './sign-file.js'
