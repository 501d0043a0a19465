using System.Runtime.Intrinsics.X86;

namespace Redis.Server.Engine.Types;

/// <summary>A point in degrees.</summary>
internal readonly record struct GeoPoint(double Longitude, double Latitude)
{
    public const double MaxLongitude = 180;

    /// <summary>The latitude at which the Mercator projection of the world is square (EPSG:900913).</summary>
    public const double MaxLatitude = 85.05112878;

    /// <summary>Whether both coordinates are within the ranges that geo commands accept. NaN is invalid.</summary>
    public bool IsValid => Longitude is >= -MaxLongitude and <= MaxLongitude
        && Latitude is >= -MaxLatitude and <= MaxLatitude;
}

/// <summary>A rectangle in degrees.</summary>
internal readonly record struct GeoBox(double West, double South, double East, double North);

/// <summary>
/// A geohash cell: the world halved <paramref name="Step"/> times in each dimension, with latitude in the even bits and
/// longitude in the odd ones. A sorted set's score is a cell of step 26, whose 52 bits a double holds exactly.
/// </summary>
internal readonly record struct GeoHash(ulong Bits, int Step)
{
    public const int MaxStep = 26;

    public const int TextLength = 11;

    private const ulong LatitudeBits = 0x5555555555555555;
    private const ulong LongitudeBits = 0xaaaaaaaaaaaaaaaa;

    private static ReadOnlySpan<byte> Alphabet => "0123456789bcdefghjkmnpqrstuvwxyz"u8;

    /// <summary>Whether this is the default value, which denotes no cell.</summary>
    public bool IsNone => Step == 0;

    /// <summary>The lowest score of a point in this cell.</summary>
    public ulong FirstScore => Bits << (2 * (MaxStep - Step));

    /// <summary>The lowest score above those in this cell.</summary>
    public ulong EndScore => (Bits + 1) << (2 * (MaxStep - Step));

    /// <summary>The cell of a valid point.</summary>
    public static GeoHash Encode(GeoPoint point, int step = MaxStep) => Encode(point, step, GeoPoint.MaxLatitude);

    /// <summary>Decodes a score to the centre of its cell.</summary>
    public static GeoPoint PointOf(double score)
    {
        GeoBox box = new GeoHash(ScoreBits(score), MaxStep).Box();
        return new GeoPoint(
            Math.Clamp((box.West + box.East) / 2, -GeoPoint.MaxLongitude, GeoPoint.MaxLongitude),
            Math.Clamp((box.South + box.North) / 2, -GeoPoint.MaxLatitude, GeoPoint.MaxLatitude));
    }

    /// <summary>
    /// Writes the standard 11-character geohash, which uses latitudes up to 90 degrees. The last character is padding.
    /// </summary>
    public static void WriteText(GeoPoint point, Span<byte> text)
    {
        const int bitsPerCharacter = 5;
        const int characterMask = (1 << bitsPerCharacter) - 1;
        ulong bits = Encode(point, MaxStep, maxLatitude: 90).Bits;
        for (int i = 0; i < TextLength - 1; i++)
        {
            int lowerBits = (2 * MaxStep) - ((i + 1) * bitsPerCharacter);
            text[i] = Alphabet[(int)(bits >> lowerBits) & characterMask];
        }

        text[TextLength - 1] = Alphabet[0];
    }

    public GeoBox Box()
    {
        uint latitude = Deinterleave(Bits);
        uint longitude = Deinterleave(Bits >> 1);
        return new GeoBox(
            Edge(longitude, GeoPoint.MaxLongitude),
            Edge(latitude, GeoPoint.MaxLatitude),
            Edge(longitude + 1L, GeoPoint.MaxLongitude),
            Edge(latitude + 1L, GeoPoint.MaxLatitude));
    }

    /// <summary>
    /// Returns a neighbouring cell, wrapping around the world. Each argument is 1, 0 or -1; -1 means west or south.
    /// </summary>
    public GeoHash Move(int east, int north)
    {
        ulong mask = ulong.MaxValue >> (64 - (Step * 2));
        ulong x = Advance(Bits & LongitudeBits, east, LatitudeBits & mask, LongitudeBits & mask);
        ulong y = Advance(Bits & LatitudeBits, north, LongitudeBits & mask, LatitudeBits & mask);
        return this with { Bits = x | y };
    }

    /// <summary>
    /// Increments or decrements a number that occupies every second bit. <paramref name="own"/> is the mask of those
    /// bits, and <paramref name="between"/> is the mask of the other bits. The other bits are set to 1 so that a carry
    /// crosses them, and are cleared afterwards.
    /// </summary>
    private static ulong Advance(ulong value, int direction, ulong between, ulong own) => direction switch
    {
        > 0 => (value + between + 1) & own,
        // This equals (value - 1) & own: a borrow crosses the other bits while they are 0.
        < 0 => ((value | between) - (between + 1)) & own,
        _ => value,
    };

    /// <summary>
    /// Converts a score to geohash bits. A sorted set may hold any score, so this reproduces Redis's C cast from double
    /// to uint64, also for scores that are out of range. The large constants are 2^64 and 2^63.
    /// </summary>
    private static ulong ScoreBits(double score) => score switch
    {
        >= 18446744073709551616.0 => 0,
        >= 9223372036854775808.0 => (ulong)(long)(score - 9223372036854775808.0) ^ (1UL << 63),
        >= 0 => (ulong)score,
        > -9223372036854775808.0 => (ulong)(long)score,
        _ => 1UL << 63,
    };

    private static GeoHash Encode(GeoPoint point, int step, double maxLatitude)
    {
        double cells = 1UL << step;
        double latitude = (point.Latitude + maxLatitude) / (maxLatitude + maxLatitude) * cells;
        double longitude = (point.Longitude + GeoPoint.MaxLongitude) / (GeoPoint.MaxLongitude + GeoPoint.MaxLongitude) *
            cells;
        return new GeoHash(Interleave((uint)latitude) | (Interleave((uint)longitude) << 1), step);
    }

    /// <summary>The lower edge, in degrees, of a cell on an axis that runs from -max to max.</summary>
    private double Edge(long cell, double max) => -max + (cell * 1.0 / (1UL << Step) * (max + max));

    /// <summary>Moves bit i to bit 2i.</summary>
    private static ulong Interleave(uint value)
    {
        if (Bmi2.X64.IsSupported)
            return Bmi2.X64.ParallelBitDeposit(value, LatitudeBits);

        ulong x = value;
        x = (x | (x << 16)) & 0x0000FFFF0000FFFF;
        x = (x | (x << 8)) & 0x00FF00FF00FF00FF;
        x = (x | (x << 4)) & 0x0F0F0F0F0F0F0F0F;
        x = (x | (x << 2)) & 0x3333333333333333;
        return (x | (x << 1)) & LatitudeBits;
    }

    /// <summary>Moves bit 2i to bit i.</summary>
    private static uint Deinterleave(ulong bits)
    {
        if (Bmi2.X64.IsSupported)
            return (uint)Bmi2.X64.ParallelBitExtract(bits, LatitudeBits);

        ulong x = bits & LatitudeBits;
        x = (x | (x >> 1)) & 0x3333333333333333;
        x = (x | (x >> 2)) & 0x0F0F0F0F0F0F0F0F;
        x = (x | (x >> 4)) & 0x00FF00FF00FF00FF;
        x = (x | (x >> 8)) & 0x0000FFFF0000FFFF;
        return (uint)(x | (x >> 16));
    }
}
