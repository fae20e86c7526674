mkdir images
i=0; while [ $i -lt 1500 ]; do i=$((i + 1)); echo $i > images/$i.txt; done
