using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// The argument positions of a command, saved when the command is received. The node that received it can then run it
/// later without parsing it again.
/// </summary>
internal struct ParsedCommand
{
    // Enough for SET key value NX EX seconds. Longer commands are parsed again.
    private const int MaxArguments = 6;

    private ArgRanges _ranges;
    private int _count;

    /// <summary>The positions of the arguments in the command's RESP bytes; empty if they are not known.</summary>
    [UnscopedRef]
    public readonly ReadOnlySpan<ArgRange> Ranges => ((ReadOnlySpan<ArgRange>)_ranges)[.._count];

    public void Set(in CommandArgs args)
    {
        ReadOnlySpan<ArgRange> ranges = args.Ranges;
        _count = ranges.Length <= MaxArguments ? ranges.Length : 0;
        for (int i = 0; i < _count; i++)
            _ranges[i] = ranges[i];
    }

    public void Clear() => _count = 0;

    [InlineArray(MaxArguments)]
    private struct ArgRanges
    {
        private ArgRange _first;
    }
}
