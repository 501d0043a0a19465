using System.Numerics;
using System.Runtime.CompilerServices;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// Matches Lua 5.1 patterns, because Lua 5.4 treats empty matches and some character classes differently. It is a
/// depth-first search with a stack of choices, one for each repetition that could also have another length.
/// </summary>
/// <remarks>
/// Matching counts toward the script's instruction limit, which stops catastrophic backtracking. A "step" is one item
/// of the pattern, or one length that is tried for '*', '+' or '-'. Old log entries must stop at the same point when
/// they are replayed, so there are two ways of counting:
/// <list type="bullet">
/// <item>From GroupVersion.ScriptCosts on (<c>machine.IsMetered</c>), <c>Spend</c> counts each step and the bytes that
/// it reads, and throws at the limit.</item>
/// <item>In an older machine, <c>Spend</c> does nothing. <c>Charge</c> counts the steps, plus one for 16 bytes that '*'
/// or '+' match, and the limit sets <c>IsAborted</c>.</item>
/// </list>
/// </remarks>
internal ref struct PatternMatch(LuaMachine machine, LuaThread lua, ReadOnlySpan<byte> text, ReadOnlySpan<byte> pattern)
{
    private const int MaxCaptures = 32;
    private const int MaxComplexity = 199; // limits State.Complexity, and with it the stack of choices
    private const int StepsPerCharge = 256;
    private const int GreedyBytesPerStep = 16;
    private const int ScannedBytesPerInstruction = 64;

    // The length of the capture "()".
    private const int PositionCaptureLength = -1;

    private const int NoMatch = -1;

    private readonly ReadOnlySpan<byte> _text = text;

    // A zero byte ends a pattern in Lua 5.1.
    private readonly ReadOnlySpan<byte> _pattern = TruncateAndCharge(machine, pattern);

    // Patterns have no alternation, so a path overwrites each capture that an abandoned path has written.
    private CaptureList _captures;
    private State _state;
    private int _choiceCount;
    private int _unchargedSteps; // an older machine is charged in batches

    /// <summary>Whether the script has reached its instruction limit, so that matching should be abandoned.</summary>
    public bool IsAborted { get; private set; }

    /// <summary>The number of captures in the last match.</summary>
    public readonly int Count => _state.CaptureCount;

    /// <summary>Matches at exactly <paramref name="start"/>. Returns the end of the match, or -1.</summary>
    [SkipLocalsInit]
    public int MatchAt(int start, int patternStart)
    {
        Unsafe.SkipInit(out ChoiceStack choices);
        _state = new State { TextIndex = start, PatternIndex = patternStart };
        _choiceCount = 0;
        while (TryChargeStep())
        {
            PatternItem item = PatternItem.Parse(_pattern[_state.PatternIndex..]);
            machine.Spend(item.Length);
            if (item.Kind == PatternItemKind.Accept
                || (item.Kind == PatternItemKind.EndOfText && _state.TextIndex == _text.Length))
            {
                return _state.TextIndex;
            }

            _state.PatternIndex += item.Length;
            if (!TryAdvance(item, ref choices) && !TryBacktrack(ref choices))
                break;
        }

        return NoMatch;
    }

    /// <summary>
    /// Returns the range of a capture. If the pattern has no captures, index 0 is the whole match, whose start and end
    /// the caller passes. A position capture, "()", yields its 1-based position and the length -1.
    /// </summary>
    public readonly (int Start, int Length) Capture(int index, int start, int end)
    {
        if (index >= Count)
            return index == 0 ? (start, end - start) : throw new LuaErrorException("invalid capture index");
        return IsOpen(index) ? throw new LuaErrorException("unfinished capture") : _captures[index];
    }

    /// <summary>
    /// Matches one item. After a failure the state is invalid, until backtracking restores an earlier one.
    /// </summary>
    private bool TryAdvance(in PatternItem item, scoped ref ChoiceStack choices)
    {
        ReadOnlySpan<byte> rest = _text[_state.TextIndex..];
        switch (item.Kind)
        {
            case PatternItemKind.One:
                return TryConsume(RunLength(item, rest, max: 1) == 1 ? 1 : NoMatch);
            case PatternItemKind.Optional:
                if (RunLength(item, rest, max: 1) != 0)
                    PushChoice(item, ref choices, first: 1, last: 0);
                return true;
            case PatternItemKind.ZeroOrMore or PatternItemKind.OneOrMore:
                return TryRepeatGreedily(item, rest, ref choices);
            case PatternItemKind.Lazy:
                if (!TryChargeStep())
                    return false;
                PushChoice(item, ref choices, first: 0, last: rest.Length);
                return true;
            case PatternItemKind.Open:
                AddCapture(_state.TextIndex, length: 0, isOpen: true);
                return true;
            case PatternItemKind.Position:
                AddCapture(_state.TextIndex + 1, PositionCaptureLength, isOpen: false);
                return true;
            case PatternItemKind.Close:
                CloseCapture();
                return true;
            case PatternItemKind.BackReference:
                return TryConsume(BackReferenceLength(rest, item.Operand[0] - '1'));
            case PatternItemKind.Balanced: // %bxy: from an x to its matching y
                return TryConsume(BalancedLength(rest, item.Operand[0], item.Operand[1]));
            case PatternItemKind.Frontier: // %f[set]: between a byte outside the set and one inside it
                return item.Contains(ByteAt(_state.TextIndex)) && !item.Contains(ByteAt(_state.TextIndex - 1));
            default:
                return false;
        }
    }

    private bool TryRepeatGreedily(in PatternItem item, scoped ReadOnlySpan<byte> rest, scoped ref ChoiceStack choices)
    {
        int min = item.Kind == PatternItemKind.OneOrMore ? 1 : 0;
        int run = RunLength(item, rest, rest.Length);
        _unchargedSteps += (run - min) / GreedyBytesPerStep;
        if (run < min || !TryChargeStep())
            return false;

        PushChoice(item, ref choices, first: run, last: min);
        return true;
    }

    /// <summary>
    /// Consumes the first length of a repetition, and pushes a choice so that backtracking can try the other lengths,
    /// up to the last.
    /// </summary>
    private void PushChoice(in PatternItem item, scoped ref ChoiceStack choices, int first, int last)
    {
        AddComplexity();
        int limit = _state.TextIndex + last;
        _state.TextIndex += first;
        choices[_choiceCount++] = new Choice(_state, item.Kind, _state.PatternIndex - item.Length, limit);
    }

    /// <summary>Resumes after the latest repetition that has another length to try.</summary>
    private bool TryBacktrack(scoped ref ChoiceStack choices)
    {
        for (; _choiceCount > 0; _choiceCount--)
        {
            ref Choice choice = ref choices[_choiceCount - 1];
            _state = choice.After;
            bool hasNextLength = choice.Kind == PatternItemKind.Lazy ? TryLengthen(choice) : TryShorten(choice);
            if (!hasNextLength)
                continue;

            choice.After = _state;
            if (choice.Kind != PatternItemKind.Optional)
                return TryChargeStep();

            // An optional item has no third length to try.
            _choiceCount--;
            _state.Complexity--;
            return true;
        }

        return false;
    }

    private bool TryLengthen(scoped in Choice lazy)
    {
        int itemLength = _state.PatternIndex - lazy.ItemStart;
        machine.Spend(itemLength);
        if (_state.TextIndex == lazy.TextLimit)
            return false;
        if (!PatternItem.Parse(_pattern[lazy.ItemStart..]).Contains(_text[_state.TextIndex]))
            return false;

        _state.TextIndex++;
        return true;
    }

    private bool TryShorten(scoped in Choice greedy)
    {
        machine.Spend(1);
        if (_state.TextIndex == greedy.TextLimit)
            return false;

        _state.TextIndex--;
        return true;
    }

    private void AddCapture(int start, int length, bool isOpen)
    {
        if (Count >= MaxCaptures)
            throw new LuaErrorException("too many captures");

        int index = _state.CaptureCount++;
        if (isOpen)
            _state.OpenCaptures |= 1u << index;
        _captures[index] = (start, length);
        AddComplexity();
    }

    private void CloseCapture()
    {
        if (_state.OpenCaptures == 0)
            throw new LuaErrorException("invalid pattern capture");

        int innermost = BitOperations.Log2(_state.OpenCaptures);
        _state.OpenCaptures ^= 1u << innermost;
        _captures[innermost].Length = _state.TextIndex - _captures[innermost].Start;
        AddComplexity();
    }

    private void AddComplexity()
    {
        _state.Complexity++;
        if (_state.Complexity > MaxComplexity)
            throw new LuaErrorException("pattern too complex");
    }

    /// <summary>Moves past an item's text. A negative length means that the item does not match.</summary>
    private bool TryConsume(int length)
    {
        _state.TextIndex += length;
        return length >= 0;
    }

    /// <summary>Counts a step toward the instruction limit. False if the match is aborted.</summary>
    private bool TryChargeStep()
    {
        if (machine.IsMetered)
        {
            machine.Spend(1);
            return true;
        }

        if (IsAborted)
            return false;

        _unchargedSteps++;
        if (_unchargedSteps < StepsPerCharge)
            return true;
        _unchargedSteps = 0;
        IsAborted = !machine.Charge(lua, StepsPerCharge);
        return !IsAborted;
    }

    private readonly bool IsOpen(int capture) => ((_state.OpenCaptures >> capture) & 1) != 0;

    private readonly byte ByteAt(int position) => (uint)position < _text.Length ? _text[position] : (byte)0;

    private readonly int BackReferenceLength(ReadOnlySpan<byte> rest, int capture)
    {
        if ((uint)capture >= Count || IsOpen(capture))
            throw new LuaErrorException("invalid capture index");
        (int start, int length) = _captures[capture];
        int common = length == PositionCaptureLength ? 0 : rest.CommonPrefixLength(_text.Slice(start, length));

        // Before GroupVersion.ActualWork, the whole capture is charged even if the comparison ends early.
        machine.Spend((machine.ChargesActualWork ? common : length) / ScannedBytesPerInstruction);
        return common == length ? length : NoMatch;
    }

    private static ReadOnlySpan<byte> TruncateAndCharge(LuaMachine machine, ReadOnlySpan<byte> pattern)
    {
        machine.Spend(pattern.Length / ScannedBytesPerInstruction);
        return LuaToReply.TruncateAtNul(pattern);
    }

    /// <summary>Counts the leading bytes that the item matches. Each costs more if the item is a long [set].</summary>
    private readonly int RunLength(in PatternItem item, ReadOnlySpan<byte> rest, int max)
    {
        int length = 0, cost = 1 + item.Operand.Length / 4;
        for (; length < max && length < rest.Length && item.Contains(rest[length]); length++)
            machine.Spend(cost);
        return length;
    }

    private readonly int BalancedLength(ReadOnlySpan<byte> rest, byte open, byte close)
    {
        if (!rest.StartsWith(open))
            return NoMatch;
        int length = 1, unclosed = 1;
        while (unclosed > 0 && rest[length..].IndexOfAny(open, close) is >= 0 and int skipped)
        {
            length += skipped + 1;
            unclosed += rest[length - 1] == close ? -1 : 1;
            machine.Spend(1 + skipped / ScannedBytesPerInstruction);
        }

        machine.Spend(unclosed == 0 ? 0 : (rest.Length - length) / ScannedBytesPerInstruction);
        return unclosed == 0 ? length : NoMatch;
    }

    /// <param name="TextIndex">The position in the text.</param>
    /// <param name="PatternIndex">The position of the next item.</param>
    /// <param name="CaptureCount">How many captures have begun.</param>
    /// <param name="OpenCaptures">One bit for each capture that has not ended.</param>
    /// <param name="Complexity">One for each choice, and for each "(", ")" or "()", on the path so far.</param>
    private record struct State(int TextIndex, int PatternIndex, int CaptureCount, uint OpenCaptures, int Complexity);

    /// <param name="After">The state after the repetition, with the length that is being tried.</param>
    /// <param name="Kind">The kind of repetition.</param>
    /// <param name="ItemStart">The item's position in the pattern.</param>
    /// <param name="TextLimit">The position in the text at which the last length to try ends.</param>
    private record struct Choice(State After, PatternItemKind Kind, int ItemStart, int TextLimit);

    [InlineArray(MaxCaptures)]
    private struct CaptureList
    {
        private (int Start, int Length) _first;
    }

    [InlineArray(MaxComplexity)]
    private struct ChoiceStack
    {
        private Choice _first;
    }
}
