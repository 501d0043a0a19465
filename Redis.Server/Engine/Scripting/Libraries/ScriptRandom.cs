using Redis.Server.Engine.Scripting.Lua;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>Implements math.random and math.randomseed, so that all replicas draw the same numbers.</summary>
internal sealed class ScriptRandom(LuaMachine machine, Func<DeterministicRandom> entryRandom)
{
    // The parameters of POSIX's srand48 and lrand48, which returns the upper 31 of its 48 bits.
    private const long Rand48LowSeed = 0x330E;
    private const long Rand48Multiplier = 0x5DEECE66D;
    private const long Rand48Increment = 0xB;
    private const long Rand48Mask = (1L << 48) - 1;
    private const int Rand48DroppedBits = 17;

    private readonly DeterministicRandom _legacyRandom = new();
    private Generator _generator;
    private long _rand48State;

    private enum Generator
    {
        /// <summary>The log entry's generator, until the script calls math.randomseed.</summary>
        Entry,

        /// <summary>Redis's generator, once seeded, from GroupVersion.ScriptCosts on (machine.IsMetered).</summary>
        Rand48,

        /// <summary>The seeded generator of earlier group versions.</summary>
        Legacy,
    }

    public void DiscardSeed() => _generator = Generator.Entry;

    public int Seed(LuaThread lua)
    {
        long seed = LuaNumbers.Truncate(lua.Number(1));
        if (machine.IsMetered)
        {
            _rand48State = (long)unchecked((uint)seed) << 16 | Rand48LowSeed;
            _generator = Generator.Rand48;
        }
        else
        {
            _legacyRandom.Seed(0, seed);
            _generator = Generator.Legacy;
        }

        return 0;
    }

    /// <summary>Implements math.random([m [, n]]).</summary>
    public int Random(LuaThread lua)
    {
        double drawn = Draw();
        switch (lua.Top)
        {
            case 0:
                lua.Push(drawn);
                return 1;
            case 1:
                double to = Bound(lua, 1);
                if (to < 1)
                    throw LuaErrorException.Argument(1, "random", "interval is empty");
                lua.Push(Math.Floor(drawn * to) + 1);
                return 1;
            case 2:
                double low = Bound(lua, 1), high = Bound(lua, 2);
                if (low > high)
                    throw LuaErrorException.Argument(2, "random", "interval is empty");
                lua.Push(Math.Floor(drawn * (high - low + 1)) + low);
                return 1;
            default:
                throw new LuaErrorException("wrong number of arguments");
        }
    }

    private double Draw() => _generator switch
    {
        Generator.Rand48 => NextRand48(),
        Generator.Legacy => _legacyRandom.NextDouble(),
        _ => entryRandom().NextDouble(),
    };

    private double NextRand48()
    {
        _rand48State = unchecked(_rand48State * Rand48Multiplier + Rand48Increment) & Rand48Mask;
        return (double)((_rand48State >> Rand48DroppedBits) % int.MaxValue) / int.MaxValue;
    }

    /// <summary>
    /// Reads a bound of math.random. With Redis's generator the bound is truncated, as in Redis, so that a seed yields
    /// the same numbers. With the other generators it is rounded down.
    /// </summary>
    private double Bound(LuaThread lua, int index)
    {
        double bound = LuaArguments.Number(lua, index, "random");
        return _generator == Generator.Rand48 ? Math.Truncate(bound) : Math.Floor(bound);
    }
}
