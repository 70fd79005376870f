package route

// What the tests in package route_test use. They start servers, and package server imports this package.
const Patience = patience

var StartProxy = startProxy
