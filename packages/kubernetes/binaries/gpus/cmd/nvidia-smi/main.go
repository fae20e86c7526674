// Command nvidia-smi is a fake of NVIDIA's tool for simulated GPUs. Each simulated GPU's device file holds,
// as JSON, the values that `--query-gpu` reports.
package main

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	list := flag.Bool("L", false, "list the GPUs")
	query := flag.String("query-gpu", "", "fields to print, with commas between them")
	format := flag.String("format", "csv", "csv, and noheader")
	flag.Parse()
	gpus, err := readGPUs()
	if err != nil {
		fmt.Println("Failed to initialize NVML:", err)
		os.Exit(255)
	}
	if *query != "" {
		printFields(gpus, strings.Split(*query, ","), !strings.Contains(*format, "noheader"))
		return
	}
	if !*list {
		fmt.Println("These GPUs are simulated. CUDA programs do not find them.")
	}
	for i, gpu := range gpus {
		fmt.Printf("GPU %d: %s (UUID: %s)\n", i, gpu["name"], gpu["uuid"])
	}
}

func readGPUs() ([]map[string]string, error) {
	// When a local cluster runs a pod as a plain process, its device files are in $DEKUPER_ROOT/dev.
	paths, _ := filepath.Glob(os.Getenv("DEKUPER_ROOT") + "/dev/nvidia[0-9]*")
	gpus := make([]map[string]string, len(paths))
	for i, path := range paths {
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, &gpus[i])
		}
		if err != nil {
			return nil, err
		}
		gpus[i]["index"] = fmt.Sprint(i)
	}
	return gpus, nil
}

func printFields(gpus []map[string]string, fields []string, hasHeader bool) {
	if hasHeader {
		fmt.Println(strings.Join(fields, ", "))
	}
	for _, gpu := range gpus {
		var cells []string
		for _, field := range fields {
			cells = append(cells, cmp.Or(gpu[field], "[N/A]"))
		}
		fmt.Println(strings.Join(cells, ", "))
	}
}
