namespace Raft.Core;

/// <summary>
/// A conformance test for implementations of <see cref="IRaftLog"/> that needs no test framework. It runs random
/// appends, truncations, compactions and resets, and compares everything readable with a plain list.
/// </summary>
public static class RaftLogConformance
{
    private const int LargestPayload = 200;

    /// <summary>Verifies a log.</summary>
    /// <param name="log">An empty log.</param>
    /// <param name="random">Chooses the operations; the same seed gives the same sequence.</param>
    /// <param name="steps">The number of operations, 1 or more.</param>
    /// <param name="reopen">
    /// Syncs, closes and reopens the log, which must then have the same content. Null for a log that is not persistent.
    /// </param>
    /// <exception cref="RaftInvariantException">The log violates its contract; the message says how.</exception>
    public static void Verify(IRaftLog log, Random random, int steps = 1000, Func<IRaftLog, IRaftLog>? reopen = null)
    {
        ArgumentNullException.ThrowIfNull(log);
        ArgumentNullException.ThrowIfNull(random);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(steps);
        Comparison comparison = new(log, random);
        comparison.Compare("before anything was appended");
        for (int step = 1; step <= steps; step++)
        {
            string change = comparison.Change(reopen);
            comparison.Compare($"{change} (step {step})");
        }
    }

    /// <summary>The log under test and the list that models it.</summary>
    private sealed class Comparison(IRaftLog log, Random random)
    {
        private readonly List<LogEntry> _expected = [];
        private IRaftLog _log = log;
        private EntryId _base;
        private long _term = 1;
        private long _time;

        private EntryId Last => _expected.Count == 0 ? _base : _expected[^1].Id;

        /// <summary>Applies one random operation to the log and the model, and returns its description.</summary>
        public string Change(Func<IRaftLog, IRaftLog>? reopen)
        {
            int count = _expected.Count;
            return random.Next(20) switch
            {
                < 3 when count > 0 => Truncate(kept: count - random.Next(Math.Min(count, 5)) - 1),
                3 when count > 0 => Truncate(kept: random.Next(count)),
                >= 4 and <= 6 when count > 0 => Compact(discarded: 1 + random.Next(count)),
                7 => ResetToLaterTerm(),
                8 when reopen is not null => Reopen(reopen),
                9 => Append(count: 1 + random.Next(300)),
                _ => Append(count: 1 + random.Next(5)),
            };
        }

        public void Compare(string when)
        {
            Check.That(_log.Base == _base, $"Base is {_log.Base} instead of {_base} {when}.");
            Check.That(_log.Last == Last, $"Last is {_log.Last} instead of {Last} {when}.");
            Check.That(_log.TermAt(_base.Index) == _base.Term, $"TermAt({_base.Index}), the base, is wrong {when}.");
            foreach (LogEntry entry in _expected)
            {
                Check.That(_log.TermAt(entry.Index) == entry.Term, $"TermAt({entry.Index}) is wrong {when}.");
                Check.That(
                    _log.SizeOf(entry.Index) >= entry.Payload.Length,
                    $"SizeOf({entry.Index}) is less than its payload's {entry.Payload.Length} bytes {when}.");
                Check.That(_log.TimeAt(entry.Index) == entry.Time, $"TimeAt({entry.Index}) is wrong {when}.");
            }

            CheckOutOfRange(_base.Index - 1, when);
            CheckOutOfRange(Last.Index + 1, when);
            CompareSlices(_base.Index + 1, int.MaxValue, long.MaxValue, when);
            if (_expected.Count > 0)
            {
                long first = _base.Index + 1 + random.Next(_expected.Count);
                CompareSlices(first, 1 + random.Next(8), random.Next(3 * LargestPayload), when);
                CompareSlices(first, maxCount: 1, maxBytes: 0, when);
            }
        }

        private string Append(int count)
        {
            if (random.Next(4) == 0)
                _term++;

            for (int i = 0; i < count; i++)
            {
                byte[] payload = new byte[random.Next(8) == 0 ? 0 : random.Next(LargestPayload)];
                random.NextBytes(payload);
                _time += random.Next(3);
                EntryType type = (EntryType)random.Next((int)EntryType.Configuration + 1);
                LogEntry entry = new(new EntryId(_term, Last.Index + 1), type, _time, payload);
                _log.Append(entry);
                _expected.Add(entry);
            }

            return $"after {count} entries were appended";
        }

        private string Truncate(int kept)
        {
            _log.TruncateFrom(_base.Index + kept + 1);
            _expected.RemoveRange(kept, _expected.Count - kept);
            _term++;
            return $"after it was truncated from {_base.Index + kept + 1}";
        }

        private string Compact(int discarded)
        {
            _base = _expected[discarded - 1].Id;
            _expected.RemoveRange(0, discarded);
            _log.CompactThrough(_base);
            return $"after it was compacted through {_base}";
        }

        private string Reopen(Func<IRaftLog, IRaftLog> reopen)
        {
            _log = reopen(_log);
            return "after it was opened again";
        }

        private string ResetToLaterTerm()
        {
            _term += 1 + random.Next(2);
            EntryId snapshot = new(_term, Last.Index + random.Next(5));
            _base = snapshot;
            _expected.Clear();
            _log.ResetTo(snapshot);
            return $"after it was reset to {snapshot}";
        }

        private void CheckOutOfRange(long index, string when)
        {
            bool refused = false;
            try
            {
                _ = _log.TermAt(index);
            }
            catch (ArgumentOutOfRangeException)
            {
                refused = true;
            }

            Check.That(refused, $"TermAt({index}) does not throw ArgumentOutOfRangeException {when}.");
        }

        /// <summary>
        /// Reads slices to the end of the log. A slice may be shorter than requested, but never empty or longer.
        /// </summary>
        private void CompareSlices(long first, int maxCount, long maxBytes, string when)
        {
            while (first <= Last.Index)
            {
                string call = $"Slice({first}, {maxCount}, {maxBytes})";
                ReadOnlySpan<LogEntry> slice = _log.Slice(first, maxCount, maxBytes).Span;
                Check.That(slice.Length > 0, $"{call} is empty although the log holds the entry {when}.");
                Check.That(slice.Length <= maxCount, $"{call} gives {slice.Length} entries {when}.");
                long bytes = 0;
                foreach (ref readonly LogEntry entry in slice)
                {
                    Check.That(first <= Last.Index, $"{call} goes beyond the last entry {when}.");
                    LogEntry expected = _expected[(int)(first - _base.Index - 1)];
                    bool isEqual = entry.Id == expected.Id && entry.Type == expected.Type && entry.Time == expected.Time
                        && entry.Payload.Span.SequenceEqual(expected.Payload.Span);
                    Check.That(isEqual, $"{call} gives another entry at {first} than was appended {when}.");
                    bytes += entry.Payload.Length;
                    first++;
                }

                Check.That(slice.Length == 1 || bytes <= maxBytes, $"{call} gives {bytes} bytes {when}.");
            }
        }
    }
}
