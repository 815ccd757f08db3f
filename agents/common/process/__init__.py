"""What a process needs for itself: logs, threads, child programs, memory and priority. Read `logs` first."""
