declare namespace App {
  interface Locals {
    session: import('tribeline/sveltekit').RequestSession
  }
}
