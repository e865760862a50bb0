/** The tests that need Java, and Debian's Tomcat 9 and 10. They mostly wait, so several run at a time. */
export default {
  files: ['dist/test/tomcat/**/*.test.js'],
  timeout: '3m',
  concurrency: 3,
}
