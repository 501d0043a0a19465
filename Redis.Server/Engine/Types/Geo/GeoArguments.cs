using System.Globalization;
using System.Text;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Types;

/// <summary>Parses and formats the points, distances and units of geo commands.</summary>
internal static class GeoArguments
{
    /// <summary>
    /// Parses the longitude and latitude at <paramref name="position"/>. Returns false after replying with an error.
    /// </summary>
    public static bool TryParsePoint(CommandContext context, CommandArgs args, int position, out GeoPoint point)
    {
        point = default;
        if (!context.TryDouble(args[position], out double longitude)
            || !context.TryDouble(args[position + 1], out double latitude))
        {
            return false;
        }

        point = new GeoPoint(longitude, latitude);
        if (point.IsValid)
            return true;
        context.Reply.Error(
            $"ERR invalid longitude,latitude pair {FormatSixDecimals(longitude)},{FormatSixDecimals(latitude)}");
        return false;
    }

    /// <summary>
    /// Parses the radius and unit at <paramref name="position"/>. The radius is not converted; <paramref name="unit"/>
    /// is the number of metres per unit. Returns false after replying with an error.
    /// </summary>
    public static bool TryParseRadius(CommandContext context, CommandArgs args, int position, out double radius,
        out double unit)
    {
        unit = 0;
        if (!TryParseDistance(context, args[position], "ERR need numeric radius"u8, out radius))
            return false;
        if (radius < 0)
        {
            context.Reply.Error("ERR radius cannot be negative"u8);
            return false;
        }

        return TryParseUnit(context, args[position + 1], out unit);
    }

    /// <summary>
    /// Parses the width, height and unit at <paramref name="position"/>. Returns false after replying with an error.
    /// </summary>
    public static bool TryParseBox(CommandContext context, CommandArgs args, int position, out double width,
        out double height, out double unit)
    {
        height = unit = 0;
        if (!TryParseDistance(context, args[position], "ERR need numeric width"u8, out width)
            || !TryParseDistance(context, args[position + 1], "ERR need numeric height"u8, out height))
        {
            return false;
        }

        if (width < 0 || height < 0)
        {
            context.Reply.Error("ERR height or width cannot be negative"u8);
            return false;
        }

        return TryParseUnit(context, args[position + 2], out unit);
    }

    /// <summary>Parses a unit name into its length in metres. Returns false after replying with an error.</summary>
    public static bool TryParseUnit(CommandContext context, ReadOnlySpan<byte> name, out double metres)
    {
        metres = Ascii.EqualsIgnoreCase(name, "m"u8) ? 1
            : Ascii.EqualsIgnoreCase(name, "km"u8) ? 1000
            : Ascii.EqualsIgnoreCase(name, "ft"u8) ? 0.3048
            : Ascii.EqualsIgnoreCase(name, "mi"u8) ? 1609.34
            : 0;
        if (metres != 0)
            return true;
        context.Reply.Error("ERR unsupported unit provided. please use M, KM, FT, MI"u8);
        return false;
    }

    /// <summary>Writes a distance, formatted like printf's %.4f.</summary>
    public static void ReplyDistance(RespWriter reply, double distance)
    {
        // Large enough for any double in fixed-point notation.
        Span<byte> text = stackalloc byte[400];
        if (!PlainDecimal.TryFormat4Decimals(distance, text, out int length))
            distance.TryFormat(text, out length, "F4", CultureInfo.InvariantCulture);
        reply.BulkString(text[..length]);
    }

    /// <summary>Writes a point as an array of longitude and latitude.</summary>
    public static void ReplyPoint(CommandContext context, GeoPoint point)
    {
        RespWriter reply = context.Reply;
        reply.ArrayHeader(2);
        // Redis 8.8 formats coordinates like any other double. Redis 7.0 uses 17 decimals.
        if (context.UsesRedis88Replies)
        {
            reply.Double(point.Longitude);
            reply.Double(point.Latitude);
            return;
        }

        ReplyCoordinate(reply, point.Longitude);
        ReplyCoordinate(reply, point.Latitude);
    }

    private static void ReplyCoordinate(RespWriter reply, double degrees)
    {
        // Format like %.17f, without trailing zeros.
        Span<byte> text = stackalloc byte[40];
        degrees.TryFormat(text, out int length, "F17", CultureInfo.InvariantCulture);
        ReadOnlySpan<byte> trimmed = text[..length].TrimEnd((byte)'0').TrimEnd((byte)'.');
        reply.DoubleText(trimmed.SequenceEqual("-0"u8) ? "0"u8 : trimmed);
    }

    private static bool TryParseDistance(CommandContext context, ReadOnlySpan<byte> argument, ReadOnlySpan<byte> error,
        out double value)
    {
        if (Numbers.TryParseDouble(argument, out value))
            return true;
        context.Reply.Error(error);
        return false;
    }

    private static string FormatSixDecimals(double value)
    {
        if (double.IsInfinity(value))
            return value > 0 ? "inf" : "-inf";
        return value.ToString("F6", CultureInfo.InvariantCulture);
    }
}
