namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Decides when Lua calls the instruction-count hook. Each call takes the next instruction as a sample: the extra cost
/// of its operands, such as long strings to compare, stands for that of all instructions since the last call. Samples
/// become more frequent when operands are expensive. The schedule is the same on all nodes.
/// </summary>
/// <remarks>Lua calls the hook when a thread's HookCountdown, which starts at HookInterval, reaches zero.</remarks>
internal sealed unsafe class SampleSchedule
{
    // The mean number of instructions between two samples. A fixed number could miss the same instruction of a loop.
    private const int DefaultInterval = 1000;

    // With long strings, samples follow each other so closely that at most about this much is compared between two.
    private const long BytesPerSample = 256 << 20;
    private const int MinBaseInterval = 16;

    // A sample's cost is multiplied by the number of instructions since the last sample. The product is capped at this
    // value, or at the sample's own cost if that is higher.
    private const long MaxEstimate = 100_000;

    private uint _random;
    private int _baseInterval; // DefaultInterval, or less once the script has created a long string

    // An expensive sample begins a burst, during which a shorter interval applies.
    private int _burstInterval;
    private long _burstInstructionsLeft;

    private int CurrentInterval =>
        _burstInstructionsLeft > 0 ? Math.Min(_burstInterval, _baseInterval) : _baseInterval;

    /// <summary>Estimates the operand cost of the executed instructions from that of one sample.</summary>
    public static long Extrapolate(long sampleCost, int executed) =>
        Math.Min(sampleCost * executed, Math.Max(sampleCost, MaxEstimate));

    public void BeginScript()
    {
        _random = 0;
        _baseInterval = DefaultInterval;
        _burstInstructionsLeft = 0;
    }

    /// <summary>Schedules a thread's next hook, given the sample that was just taken.</summary>
    public void ScheduleNext(LuaStack* thread, long sampleCost, int executed)
    {
        _burstInstructionsLeft -= executed;
        if (sampleCost * _baseInterval > MaxEstimate)
            BeginBurst(sampleCost);

        thread->HookInterval = NextRandom(2 * CurrentInterval - 1); // CurrentInterval on average
        thread->HookCountdown = thread->HookInterval;
    }

    /// <summary>
    /// Schedules the first hook of a coroutine. Each coroutine has its own countdown, so a short one would never be
    /// charged. Its first hook therefore comes at a random point of the interval, but charges all of it. For example,
    /// with an interval of 1,000, one in ten coroutines of 100 instructions is charged 1,000.
    /// </summary>
    public void ScheduleFirst(LuaStack* thread)
    {
        thread->HookInterval = CurrentInterval;
        thread->HookCountdown = NextRandom(thread->HookInterval);
    }

    /// <summary>Comparing a long string is expensive, so a script that has one is sampled more often.</summary>
    public void OnNewString(long size)
    {
        if (size > BytesPerSample / DefaultInterval)
            _baseInterval = (int)Math.Clamp(BytesPerSample / size, MinBaseInterval, _baseInterval);
    }

    /// <summary>Shortens the interval for a while, so that MaxEstimate does not cap samples of this cost.</summary>
    private void BeginBurst(long cost)
    {
        const int MinSamples = 64;
        int wanted = (int)Math.Max(MaxEstimate / cost, 1);
        _burstInterval = _burstInstructionsLeft > 0 ? Math.Min(_burstInterval, wanted) : wanted;
        _burstInstructionsLeft = Math.Max(_burstInstructionsLeft, Math.Max(cost / 2, MinSamples * wanted));
    }

    /// <summary>A number from 1 to <paramref name="max"/>. Every script gets the same sequence.</summary>
    private int NextRandom(int max)
    {
        _random = _random * 1664525 + 1013904223; // a linear congruential generator
        return 1 + (int)((ulong)_random * (uint)max >> 32);
    }
}
