'use strict'
// For scripts/lint-scripts.sh, which runs in the root of the repository.
const js = require('@eslint/js')
const globals = require('globals')

const page = '**/web/static/*.js'

module.exports = [
  js.configs.recommended,
  {
    rules: {
      curly: ['error', 'multi-line'],
      eqeqeq: ['error', 'smart'],
      'no-var': 'error',
      'prefer-const': ['error', { destructuring: 'all' }],
      'no-unused-vars': ['error', { varsIgnorePattern: '^_$' }],
    },
  },
  { ignores: [page], languageOptions: { globals: globals.node } },
  { files: ['**/*.js'], ignores: [page], languageOptions: { sourceType: 'commonjs' } },
  { files: [page], languageOptions: { globals: globals.browser } },
]
