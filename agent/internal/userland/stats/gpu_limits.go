package stats

import (
	"cmp"
	"context"
	"math"
	"strconv"
	"strings"
)

// Limits is what can make a GPU slower than its model should be. Whatever the driver does not report is zero.
type Limits struct {
	PowerLimitWatts        int64 `json:"powerLimitWatts,omitempty"`
	DefaultPowerLimitWatts int64 `json:"defaultPowerLimitWatts,omitempty"`
	IsThermallyThrottled   bool  `json:"isThermallyThrottled,omitempty"`
}

// The enforced limit is the lowest of all that apply. power.limit, which software sets, is the fallback.
const powerFields = "uuid,enforced.power.limit,power.limit,power.default_limit"

// limitQueries are tried in turn, because nvidia-smi refuses a whole query for one field that it does not know.
// Newer drivers call throttle reasons event reasons. Two reasons are left out: sw_power_cap is normal under
// full load, and hw_slowdown is also reported while the clocks change.
var limitQueries = []string{
	powerFields + ",clocks_event_reasons.hw_thermal_slowdown,clocks_event_reasons.sw_thermal_slowdown,utilization.gpu",
	powerFields + ",clocks_throttle_reasons.hw_thermal_slowdown,clocks_throttle_reasons.sw_thermal_slowdown,utilization.gpu",
	powerFields,
}

// maxWatts is the highest limit that the daemon accepts.
const maxWatts = 100_000

type limitsRow struct {
	uuid string
	Limits
}

// readLimits returns a row for each of the pod's GPUs, or none. MIG slices have the limits of their whole GPU.
func readLimits() []limitsRow {
	ctx, cancel := context.WithTimeout(context.Background(), gpuAnswersWithin)
	defer cancel()
	for _, fields := range limitQueries {
		if text, err := runNvidiaSMI(ctx, queryOf(fields)...); err == nil {
			return parseLimits(text, strings.Count(fields, ",")+1)
		}
	}
	return nil
}

func parseLimits(text string, columns int) []limitsRow {
	var rows []limitsRow
	for line := range strings.Lines(text) {
		cells := strings.Split(strings.TrimSpace(line), ", ")
		if len(cells) != columns {
			continue
		}
		limits := Limits{PowerLimitWatts: cmp.Or(watts(cells[1]), watts(cells[2])), DefaultPowerLimitWatts: watts(cells[3])}
		if thermal := cells[4:]; len(thermal) > 0 {
			// The software slowdown of an idle GPU delays no work. With MIG, the utilization is [N/A].
			limits.IsThermallyThrottled = thermal[0] == "Active" || (thermal[1] == "Active" && thermal[2] != "0")
		}
		rows = append(rows, limitsRow{cells[0], limits})
	}
	return rows
}

// watts reads a value such as 450.00. It returns 0 for [N/A] and the like.
func watts(text string) int64 {
	if value, err := strconv.ParseFloat(text, 64); err == nil && value > 0 && value <= maxWatts {
		return int64(math.Round(value))
	}
	return 0
}
