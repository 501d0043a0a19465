using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text;

namespace Raft.Core.Tests.Tidy;

/// <summary>Lists the public API of an assembly, in an order that does not depend on the source.</summary>
internal static class PublicApi
{
    private const BindingFlags Declared = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance |
        BindingFlags.Static | BindingFlags.DeclaredOnly;

    private static readonly Dictionary<Type, string> Keywords = new()
    {
        [typeof(void)] = "void",
        [typeof(bool)] = "bool",
        [typeof(byte)] = "byte",
        [typeof(int)] = "int",
        [typeof(uint)] = "uint",
        [typeof(long)] = "long",
        [typeof(ulong)] = "ulong",
        [typeof(double)] = "double",
        [typeof(string)] = "string",
        [typeof(object)] = "object",
    };

    public static string Of(Assembly assembly)
    {
        StringBuilder text = new();
        foreach (Type type in assembly.GetExportedTypes().OrderBy(t => t.FullName, StringComparer.Ordinal))
        {
            text.Append(Declaration(type)).Append('\n');
            foreach (string member in type.GetMembers(Declared).Where(IsShown).Select(Text).Where(m => m.Length > 0)
                .Order(StringComparer.Ordinal))
            {
                text.Append("    ").Append(member).Append('\n');
            }

            text.Append('\n');
        }

        return text.ToString().TrimEnd('\n') + "\n";
    }

    private static string Declaration(Type type)
    {
        string kind = type.IsEnum ? $"enum {Name(type)} : {Name(type.GetEnumUnderlyingType())}"
            : type.IsInterface ? $"interface {Name(type)}"
            : type.IsValueType ? $"struct {Name(type)}"
            : type is { IsAbstract: true, IsSealed: true } ? $"static class {Name(type)}"
            : $"{(type.IsAbstract ? "abstract " : type.IsSealed ? "sealed " : "")}class {Name(type)}";
        IEnumerable<Type> bases = type.IsEnum ? [] : type.GetInterfaces();
        if (type is { IsClass: true, BaseType: { } parent } && parent != typeof(object))
            bases = bases.Prepend(parent);

        string[] names = [.. bases.Select(Name)];
        return names.Length == 0 ? kind : $"{kind} : {string.Join(", ", names)}";
    }

    /// <summary>The generated members of a record add nothing to its constructor, so they are omitted.</summary>
    private static bool IsShown(MemberInfo member) => member switch
    {
        Type => false,
        FieldInfo field => field.IsPublic && !field.IsSpecialName,
        PropertyInfo property => property.GetAccessors(nonPublic: true).Any(IsVisible)
            && property.Name != "EqualityContract",
        MethodInfo method => IsVisible(method) && !method.IsSpecialName
            && !method.IsDefined(typeof(CompilerGeneratedAttribute)),
        MethodBase constructor => IsVisible(constructor),
        EventInfo => true,
        _ => false,
    };

    private static bool IsVisible(MethodBase method) => method.IsPublic || method.IsFamily || method.IsFamilyOrAssembly;

    private static string Text(MemberInfo member) => member switch
    {
        FieldInfo { IsLiteral: true } field => $"{field.Name} = {field.GetRawConstantValue()}",
        FieldInfo field => $"{(field.IsStatic ? "static " : "")}{Name(field.FieldType)} {field.Name}",
        PropertyInfo property => $"{(property.GetAccessors(true)[0].IsStatic ? "static " : "")}{Name(property.PropertyType)} {property.Name} {{ {Accessors(property)}}}",
        MethodInfo method => $"{(method.IsStatic ? "static " : "")}{Name(method.ReturnType)} {method.Name}{Generics(method)}({Parameters(method)})",
        ConstructorInfo { DeclaringType: { } type } constructor => $"{Name(type)}({Parameters(constructor)})",
        _ => member.ToString()!,
    };

    private static string Accessors(PropertyInfo property)
    {
        string get = property.GetMethod is { } getter && IsVisible(getter) ? "get; " : "";
        bool isInit = property.SetMethod?.ReturnParameter.GetRequiredCustomModifiers()
            .Contains(typeof(IsExternalInit)) == true;
        return get + (property.SetMethod is { } setter && IsVisible(setter) ? isInit ? "init; " : "set; " : "");
    }

    private static string Generics(MethodInfo method) =>
        method.IsGenericMethod ? $"<{string.Join(", ", method.GetGenericArguments().Select(Name))}>" : "";

    private static string Parameters(MethodBase method) => string.Join(", ", method.GetParameters().Select(parameter =>
    {
        string direction = parameter.IsOut ? "out " : parameter.IsIn ? "in " : parameter.ParameterType.IsByRef
            ? "ref " : "";
        return $"{direction}{Name(parameter.ParameterType)} {parameter.Name}{(parameter.HasDefaultValue ? $" = {parameter.DefaultValue ?? "null"}" : "")}";
    }));

    private static string Name(Type type)
    {
        if (type.IsByRef || type.IsArray)
            return Name(type.GetElementType()!) + (type.IsArray ? "[]" : "");

        if (Nullable.GetUnderlyingType(type) is { } value)
            return Name(value) + "?";

        string name = Keywords.GetValueOrDefault(type, type.Name);
        return type.IsGenericType
            ? $"{name[..name.IndexOf('`', StringComparison.Ordinal)]}<{string.Join(", ", type.GetGenericArguments().Select(Name))}>"
            : name;
    }
}
