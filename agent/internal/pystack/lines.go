package pystack

// lineAt returns the source line of the instruction at a byte offset, from a code object's line table.
func lineAt(minor int, table []byte, firstLine, offset int) int {
	if minor >= 11 {
		return lineInLocations(table, firstLine, offset)
	}
	const noLine = -128
	line, end := firstLine, 0
	for ; len(table) >= 2; table = table[2:] {
		end += int(table[0])
		// Before 3.10, an entry gives the line that begins at its end. Since then, it gives its own.
		if minor < 10 && end > offset {
			break
		}
		if delta := int(int8(table[1])); minor < 10 || delta != noLine {
			line += delta
		}
		if end > offset {
			break
		}
	}
	return line
}

// lineInLocations reads the format of CPython's InternalDocs/code_objects.md. Only an entry's first byte has its top
// bit set.
func lineInLocations(table []byte, line, offset int) int {
	const oneLineForm, noColumnForm, longForm = 10, 13, 14
	end := 0
	for i, first := range table {
		if first < 0x80 {
			continue
		}
		switch form := int(first >> 3 & 15); {
		case form == noColumnForm || form == longForm:
			line += signedVarint(table[i+1:])
		case form >= oneLineForm && form < noColumnForm:
			line += form - oneLineForm
		}
		if end += 2 * int(first&7+1); end > offset {
			break
		}
	}
	return line
}

func signedVarint(data []byte) int {
	value := 0
	for i, next := range data {
		if value |= int(next&63) << (6 * i); next&64 == 0 {
			break
		}
	}
	if value&1 == 1 {
		return -(value >> 1)
	}
	return value >> 1
}
