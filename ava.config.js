export default {
  files: ['dist/test/**/*.test.js', '!dist/test/{helpers,long,redis,tomcat}/**'],
  timeout: '2m',
  concurrency: 3,
}
