declare namespace App {
  interface Locals {
    session: import('tribeline/fetch').RequestSession
  }
}
