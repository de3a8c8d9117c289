// Kubernetes' API server and controllers, built from its published modules. The first argument selects which one runs.
package main

import (
	"os"

	"k8s.io/component-base/cli"
	apiserver "k8s.io/kubernetes/cmd/kube-apiserver/app"
	controllers "k8s.io/kubernetes/cmd/kube-controller-manager/app"
)

func main() {
	command := apiserver.NewAPIServerCommand
	if os.Args[1] == "controllers" {
		command = controllers.NewControllerManagerCommand
	}
	os.Args = os.Args[1:]
	os.Exit(cli.Run(command()))
}
