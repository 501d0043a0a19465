using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;

namespace Raft.Storage.Serialization;

/// <summary>
/// Refuses a state with a function that a restore would not bring back. Delegates are never stored, so a restored
/// object has those that its constructor and its callbacks set.
/// </summary>
/// <remarks>
/// A "function" is a delegate that returns a value, and so may decide what later commands and reads compute. Events and
/// delegates that return nothing only notify, and are allowed. The state is restored as a test only if some function
/// differs from that of a new object.
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
internal sealed class DelegateCheck(ImageFormat format)
{
    // Captured values are followed through at most this many references. The limit also ends cycles.
    private const int MaxDepth = 6;

    // The descriptions of the functions in a new object.
    private readonly Dictionary<ObjectShape, string[]> _initial = [];

    // How often each of the other functions occurs.
    private readonly Dictionary<(FieldInfo Field, string Description), int> _changed = [];

    /// <summary>Whether a field that is not stored may hold a function, alone or in a collection.</summary>
    public static bool MayHoldFunction(FieldInfo field) =>
        MayHoldFunction(field.FieldType) && !ObjectShape.IsIgnored(field)
        && field.DeclaringType!.GetEvent(field.Name, TypeFacts.Declared) is null;

    /// <summary>Checks a state that has just been written, so that the catalog has met all its classes.</summary>
    /// <exception cref="SerializationException">A function would be lost.</exception>
    public static void Run(ImageFormat format, object? state)
    {
        if (!format.Catalog.HasFunctions || FindChanged(format, state) is not { Count: > 0 } changed)
            return;

        using ChunkStream image = new();
        format.Write(image, state);
        image.Position = 0;
        Dictionary<(FieldInfo Field, string Description), int> restored = FindChanged(format, format.Read(image));
        foreach (((FieldInfo field, string description), int count) in changed)
        {
            if (restored.GetValueOrDefault((field, description)) < count)
            {
                throw new SerializationException(
                    $"{field.DeclaringType!.DisplayName()}.{field.SourceName()} holds a delegate that a restore would "
                    + "not set again. Store the data that it is made from, or mark it [JsonIgnore] if it may be lost.");
            }
        }
    }

    /// <summary>Called by the writer for each object of the state.</summary>
    public void Visit(object holder, ObjectShape shape)
    {
        // The program cannot mark the fields of a third-party class.
        if (shape.Functions.Length == 0 || shape.Package is { IsForeign: true })
            return;

        if (!_initial.TryGetValue(shape, out string[]? initial))
            _initial[shape] = initial = DescribeAll(shape.Initializers.CreateSample(mayConstruct: true), shape);

        foreach ((int index, string description) in DescribeAll(holder, shape).Index())
        {
            (FieldInfo, string) key = (shape.Functions[index], description);
            if (description != initial[index])
                _changed[key] = _changed.GetValueOrDefault(key) + 1;
        }
    }

    private static Dictionary<(FieldInfo Field, string Description), int> FindChanged(ImageFormat format, object? state)
    {
        DelegateCheck check = new(format);
        using Utf8JsonWriter discarded = new(Stream.Null, ImageWriter.Options);
        new ImageWriter(format) { Delegates = check }.WriteFirstPass(discarded, state, format.Root, isDryRun: true);
        return check._changed;
    }

    // The last type argument is a list's element, or a dictionary's value.
    public static bool MayHoldFunction(Type type)
    {
        if (type.IsAssignableTo(typeof(Delegate)))
            return type.GetMethod(nameof(Action.Invoke)) is not { } invoke || ReturnsValue(invoke);

        Type? element = type.IsArray ? type.GetElementType() : type.GenericTypeArguments.LastOrDefault();
        return element is not null && type.IsAssignableTo(typeof(IEnumerable)) && MayHoldFunction(element);
    }

    private static bool ReturnsValue(MethodInfo method) =>
        method.ReturnType != typeof(void) && method.ReturnType != typeof(Task)
        && method.ReturnType != typeof(ValueTask);

    // Each run of Expression.Compile gives its method another name. Native AOT may have no metadata for a lambda.
    private static string NameOfMethod(Delegate function)
    {
        try
        {
            return function.Method.DeclaringType is { } owner ? $"{owner}.{function.Method}" : "compiled";
        }
        catch (NotSupportedException)
        {
            return "native";
        }
    }

    private string[] DescribeAll(object holder, ObjectShape shape) =>
        Array.ConvertAll(shape.Functions, field => DescribeMember(field.GetValue(holder)));

    // Hash tables may have another order after a restore.
    private string DescribeMember(object? value) => value switch
    {
        null => "",
        Delegate function when !MayHoldFunction(function.GetType()) => "",
        IEnumerable when format.Catalog.Of(value.GetType()) is PartsShape { Parts.Length: 1 } wrapper =>
            DescribeMember(wrapper.Split(value)[0]), // a default ImmutableArray cannot be enumerated
        IDictionary pairs => string.Join(';', pairs.Keys.Cast<object>()
            .Select(key => $"{Describe(key)}={DescribeMember(pairs[key])}").Order(StringComparer.Ordinal)),
        IEnumerable items => string.Join(';', items.Cast<object?>().Select(DescribeMember)),
        _ => Describe(value),
    };

    private string Describe(object value)
    {
        StringBuilder text = new();
        Append(text, value, depth: 0);
        return text.ToString();
    }

    /// <summary>Describes a method and the values that it has captured. Of a mutable object, only its type.</summary>
    private void Append(StringBuilder text, object? value, int depth)
    {
        if (value is null || depth > MaxDepth)
            return;

        if (value is Delegate functions)
        {
            foreach (Delegate function in Delegate.EnumerateInvocationList(functions))
                Append(text.Append(NameOfMethod(function)).Append('@'), function.Target, depth + 1);

            return;
        }

        Type type = value.GetType();
        Shape shape = format.Catalog.Of(type);
        if (shape is ScalarShape)
        {
            text.Append(CultureInfo.InvariantCulture, $"{value}");
            return;
        }

        text.Append(type.Name);
        if (shape is ObjectShape && (type.IsGenerated() || type.IsValueType || shape.IsDeeplyImmutable))
        {
            foreach (FieldInfo field in type.AllFields())
                Append(text.Append(','), field.GetValue(value), depth + 1);
        }
    }
}
